// Timeline: faults, in their own lane and over the lanes that they concern.
'use strict';

Object.assign(Timeline.prototype, {
  // While the view is on the proof, each fault near it has a row of its own, and the others share one.
  faultY(fault) {
    const {suspects} = this.explanation;
    let row = fault ? fault.row : 0;
    if (fault && this.view.onProof && suspects.length) row = suspects.includes(fault) ? suspects.indexOf(fault) : suspects.length;
    return this.laneOf[0].y + 4 + row * FAULT_ROW;
  },

  drawFaults(g) {
    const {story, view, colours} = this;
    for (const [fault, left, right] of this.inView(story.faults)) {
      if (view.hiddenFaults.has(fault.what)) continue;
      const y = this.faultY(fault);
      const clock = fault.what.startsWith('clock');
      const colour = clock ? colours.clock : fault.what.startsWith('crash') ? colours.unknown : colours.fault;
      fillBox(g, colour, 0.28, left, y, right - left, FAULT_ROW - 2);
      fillBox(g, colour, 1, left, y, 2.5, FAULT_ROW - 2);
      if (!this.explanation.letter(fault)) this.label(fault.text, left, right, [y + FAULT_ROW / 2 - 1], colours.ink);
      this.shadeLanes(g, fault, left, right);
    }
  },

  // Shades the lanes that a fault affects. The groups of a partition differ in the direction of their stripes, other
  // faults in their labels.
  shadeLanes(g, fault, left, right) {
    const {colours} = this, clock = fault.what.startsWith('clock');
    const band = (node, colour, direction, text) => {
      const lane = this.laneOf[this.story.nodeLane(node)];
      if (!lane || lane.compact) return;
      fillBox(g, colour, 0.16, left, lane.y + BAND, right - left, lane.height - 4 - BAND);
      for (const top of [BAND, lane.height - 9]) fillBox(g, this.stripes(g, colour, direction, 8), 0.55, left, lane.y + top, right - left, 5);
      const rows = [0, 1, 2].map((row) => lane.y + lane.height - 16 - row * LABEL_HEIGHT);
      this.label(text, left, right, rows, colours.ink, {rank: RANK.minor});
    };
    if (fault.client >= 0) {
      const lane = this.laneOf[this.story.clientLane(fault.client)];
      if (lane) fillBox(g, this.stripes(g, colours.fault, '/', 8), 0.5, left, lane.y + 1, right - left, lane.height - 2);
    } else if (fault.group) {
      for (let node = 1; node <= this.story.nodes; ++node) {
        const inside = Math.floor(fault.group / Math.pow(2, node - 1)) % 2 === 1;
        band(node, inside ? colours['group-a'] : colours['group-b'], inside ? '/' : '\\',
             fault.what + (inside ? ': this group' : ': the others'));
      }
    } else if (fault.node && fault.to > fault.from) {
      const colour = clock ? colours.clock : fault.what === 'isolate' ? colours['group-a'] : colours.fault;
      const text = fault.peer ? fault.what + ' n' + fault.node + ', n' + fault.peer : fault.text.replace(/ node=\S+/, '').replace(/, which.*/, '');
      band(fault.node, colour, clock ? '.' : '/', text);
      if (fault.peer) band(fault.peer, colour, '\\', text);
    } else if (fault.node) {
      const lane = this.laneOf[this.story.nodeLane(fault.node)];
      if (lane) fillBox(g, clock ? colours.clock : colours.unknown, 1, left - 1, lane.y + BAND, 2, lane.height - 4 - BAND);
    }
  },
});

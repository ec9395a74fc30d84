// Timeline: the events of the proof and the faults near it, marked as in the lists above the timeline.
'use strict';

Object.assign(Timeline.prototype, {
  drawProof(g) {
    const {story, view, colours, explanation} = this;
    for (const fault of explanation.suspects) {
      if (view.hiddenFaults.has(fault.what) || fault.from > view.t1) continue;
      const y = this.faultY(fault), isVisible = this.visible(fault);
      const [left, right] = this.edges(fault);
      if (isVisible) strokeBox(g, colours.fault, 2, left, y - 0.5, right - left, FAULT_ROW - 1);
      this.callOut(explanation.letter(fault), fault.text, isVisible ? left : null, y + FAULT_ROW / 2 - 1, colours.fault, [0]);
    }
    story.proof.forEach((i, number) => {
      const y = this.eventY(i);
      if (story.time[i] > view.t1 || y === null) return;
      const x = story.time[i] < view.t0 ? null : this.x(story.time[i]);
      if (x !== null) this.markProofEvent(g, i, x);
      this.callOut(String(number + 1), story.text(i), x, y, colours.proof, [0, -15, 15, -30, 30]);
    });
  },

  // Draws a ring, a faint line through all lanes, and a frame around the event's call.
  markProofEvent(g, i, x) {
    const {story, colours} = this;
    strokeLines(g, [this.vertical(x)], {colour: colours.proof, alpha: 0.5, dash: [4, 3]});
    const call = story.callOf(i), lane = call && this.laneOf[call.lane];
    if (lane) {
      const [left, right] = this.edges(call), {top, height} = this.callRow(lane, call);
      strokeBox(g, colours.proof, 2, left - 1, top - 1, right - left + 2, height + 2);
    }
    this.ring(g, i, colours.proof, 8);
    this.labels.reserve(x - 9, x + 9, this.eventY(i), 14);
  },

  // Draws a badge beside (x, y), followed by `text` if that fits in one of the rows at `offsets`. If x is null, the
  // event precedes the view, and the badge is at the left edge.
  callOut(badge, text, x, y, colour, offsets) {
    const {colours} = this;
    if (x === null) badge = '◀ ' + badge;
    const at = x === null ? GUTTER - 8 : x;
    const beside = (dx, dy) => [{x: at + 14 + dx, y: y + dy}, {x: at - 14 - dx, y: y + dy, align: 1}];
    const anywhere = Array.from({length: 30}, (_, step) => offsets.flatMap((dy) => beside(step * 9, dy))).flat();
    const options = {font: FONTS.badge, rank: RANK.proof, left: GUTTER, backing: colour};
    this.labels.add(`${badge}  ${text.split('\n')[0]}`, colours.ink, offsets.flatMap((dy) => [0, 12, 24].flatMap((dx) => beside(dx, dy))),
      {font: FONTS.small, rank: RANK.proof, left: GUTTER, maxWidth: 340, backing: colours.ground, border: colour,
       otherwise: Labels.make(badge, colours.ground, anywhere, options)});
  },
});

// Timeline: messages, as arrows or as a density.
'use strict';

Object.assign(Timeline.prototype, {
  // Also stores the visible arrows that pass the filters in `this.arrows`.
  drawArrows(g) {
    const {story, view} = this;
    const near = story.arrows.slice(upperBound(story.arrowSent, view.t0 - story.longestArrow - 1), upperBound(story.arrowSent, view.t1));
    const list = this.arrows = near.filter((arrow) =>
      arrow.arrived >= view.t0 && this.laneOf[arrow.from] && this.laneOf[arrow.to] && !view.hiddenMessages.has(arrow.what));
    this.drawn.arrows = list.length;
    this.drawn.density = list.length > ARROWS_MAX;
    if (this.drawn.density) return this.drawDensity(g, list);
    const faint = (list.length > 500 ? 0.45 : 0.8) * (view.onProof && list.length > 40 ? 0.4 : 1);
    for (const arrow of list) this.drawArrow(g, arrow, faint, 1);
  },

  drawArrow(g, arrow, alpha, width) {
    const {colours} = this;
    const from = this.laneOf[arrow.from], to = this.laneOf[arrow.to];
    let x1 = this.x(arrow.arrived), y1 = to.anchor;
    const x0 = this.x(arrow.sent), y0 = from.anchor;
    if (arrow.lost) {
      // A lost message ends in a cross: near the sender if it never left, else near the receiver.
      const way = arrow.arrived > arrow.sent ? 0.85 : 0.3;
      y1 = y0 + (y1 - y0) * way;
      if (arrow.arrived === arrow.sent) x1 = x0 + 9;
    }
    const colour = arrow.lost ? colours.lost : this.colourOfMessage(arrow.what);
    const dash = arrow.lost ? [3, 3] : arrow.what === 'client' ? [1, 2] : [];
    strokeLines(g, [[[x0, y0], [x1, y1]]], {colour, width, alpha, dash});
    const angle = Math.atan2(y1 - y0, x1 - x0);
    const tip = arrow.lost
      ? [-3, 3].map((side) => [[x1 + side, y1 - 3], [x1 - side, y1 + 3]])
      : [-0.4, 0.4].map((side) => [[x1, y1], [x1 - 6 * Math.cos(angle + side), y1 - 6 * Math.sin(angle + side)]]);
    strokeLines(g, tip, {colour, width, alpha});
  },

  // Draws a histogram of each lane's messages in columns of four pixels, with lost messages below the axis.
  drawDensity(g, list) {
    const {colours} = this;
    const columns = Math.ceil((this.width - GUTTER) / 4) + 1;
    const counts = this.story.lanes.map(() => null);
    const scale = (this.width - GUTTER) / (this.view.t1 - this.view.t0) / 4, t0 = this.view.t0;
    const add = (lane, time, lost) => {
      const column = Math.floor((time - t0) * scale);
      if (column < 0 || column >= columns) return;
      const of = counts[lane] || (counts[lane] = {all: new Float64Array(columns), lost: new Float64Array(columns)});
      if (lost) ++of.lost[column]; else ++of.all[column];
    };
    for (const arrow of list) {
      add(arrow.from, arrow.sent, arrow.lost);
      if (!arrow.lost) add(arrow.to, arrow.arrived, false);
    }
    let most = 1;
    for (const of of counts) if (of) for (const count of of.all) if (count > most) most = count;
    counts.forEach((of, number) => {
      if (!of) return;
      const {all, lost} = of;
      const lane = this.laneOf[number];
      const height = lane.kind === 'node' ? 12 : 8;
      const bar = (count) => Math.max(1.5, Math.log1p(count) / Math.log1p(most) * height);
      for (let i = 0; i < columns; ++i) {
        if (all[i]) fillBox(g, colours.m1, 0.6, GUTTER + i * 4, lane.anchor, 3, -bar(all[i]));
        if (lost[i]) fillBox(g, colours.lost, 0.6, GUTTER + i * 4, lane.anchor + 1, 3, bar(lost[i]) * 0.7);
      }
    });
  },
});

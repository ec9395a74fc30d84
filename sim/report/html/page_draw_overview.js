// Timeline: the overview above the lanes.
'use strict';

Object.assign(Timeline.prototype, {
  // Draws the whole run as a strip: event density, leaders, faults, the proof and the visible range.
  drawOverview() {
    const g = this.prepare(this.overview, 46);
    const {story, view, colours} = this;
    const width = this.width - GUTTER;
    const x = (time) => GUTTER + time / Math.max(1, story.end) * width;
    g.fillStyle = colours.ink;
    g.fillText('whole run', 8, 14);
    g.fillStyle = colours.faint;
    g.fillText(formatTime(story.end, 1e4) + ' s', 8, 30);
    if (!this.eventDensity || this.eventDensity.length !== Math.ceil(width)) {
      this.eventDensity = new Float64Array(Math.max(1, Math.ceil(width)));
      for (let i = 0; i < story.count; ++i) {
        ++this.eventDensity[Math.min(this.eventDensity.length - 1, Math.floor(story.time[i] / Math.max(1, story.end) * width))];
      }
    }
    const most = Math.log1p(this.eventDensity.reduce((a, b) => Math.max(a, b), 1));
    this.eventDensity.forEach((count, i) => {
      if (count) fillBox(g, colours.m1, 0.6, GUTTER + i, 30, 1, -Math.log1p(count) / most * 26);
    });
    const bar = (span, colour, y) => fillBox(g, colour, 1, x(span.from), y, Math.max(1, x(span.to) - x(span.from)), 4);
    for (const span of story.byNode.flatMap((of) => of.roles)) if (span.role === 'leader') bar(span, colours.leader, 32);
    for (const fault of story.faults) bar(fault, colours.fault, 38);
    for (const at of story.proof.map((i) => x(story.time[i]))) fillPolygon(g, colours.proof, [[at - 5, 0], [at + 5, 0], [at, 9]]);
    const left = Math.max(GUTTER, x(view.t0)), right = Math.min(this.width - 1, x(view.t1));
    const box = [left, 1, Math.max(2, right - left), 43];
    fillBox(g, colours.cursor, 0.12, ...box);
    strokeBox(g, colours.cursor, 1.5, ...box);
  },
});

// Timeline: the overview above the lanes.
'use strict';

Object.assign(Timeline.prototype, {
  // The whole run in a strip: how much happened, who led, faults, the proof, and what is in view.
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
    g.fillStyle = colours.m1;
    g.globalAlpha = 0.6;
    this.eventDensity.forEach((count, i) => {
      if (count) g.fillRect(GUTTER + i, 30, 1, -Math.log1p(count) / most * 26);
    });
    g.globalAlpha = 1;
    for (let node = 1; node <= story.nodes; ++node) {
      for (const spell of story.byNode[node].roles) {
        if (spell.role !== 'leader') continue;
        g.fillStyle = colours.leader;
        g.fillRect(x(spell.from), 32, Math.max(1, x(spell.to) - x(spell.from)), 4);
      }
    }
    g.fillStyle = colours.fault;
    for (const fault of story.faults) {
      g.fillRect(x(fault.from), 38, Math.max(1, x(fault.to) - x(fault.from)), 4);
    }
    g.fillStyle = colours.proof;
    for (const i of story.proof) {
      g.beginPath();
      g.moveTo(x(story.time[i]) - 5, 0);
      g.lineTo(x(story.time[i]) + 5, 0);
      g.lineTo(x(story.time[i]), 9);
      g.fill();
    }
    g.strokeStyle = colours.cursor;
    g.lineWidth = 1.5;
    const left = Math.max(GUTTER, x(view.t0)), right = Math.min(this.width - 1, x(view.t1));
    g.globalAlpha = 0.12;
    g.fillStyle = colours.cursor;
    g.fillRect(left, 1, Math.max(2, right - left), 43);
    g.globalAlpha = 1;
    g.strokeRect(left, 1, Math.max(2, right - left), 43);
  },
});

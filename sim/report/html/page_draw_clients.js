// Timeline: the operations, calls and notes of clients, and the changes of the committed data.
'use strict';

const LABELLED_MARKS_MAX = 60;  // in view; the texts of more would hide the calls

Object.assign(Timeline.prototype, {
  callRow(lane, call) {
    if (lane.compact) return {top: lane.y + 3, height: lane.height - 6, middle: lane.anchor};
    const top = lane.y + 4 + call.row * CALL_ROW;
    return {top, height: CALL_ROW - 2, middle: top + CALL_ROW / 2 - 1};
  },

  drawCalls(g) {
    const {story, colours} = this;
    const ends = new Map();  // by row: up to where it is drawn; calls that share a pixel are drawn once
    for (const call of story.callList) {
      const lane = this.laneOf[call.lane];
      if (!lane || !this.visible(call)) continue;
      const [left, right] = this.edges(call);
      const {top, height, middle} = this.callRow(lane, call);
      if (right - left < 2 && right <= (ends.get(top) || 0) + 0.7) continue;
      ends.set(top, right);
      const colour = {ok: colours.ok, fail: colours.fail, unknown: colours.unknown}[call.outcome] || colours.faint;
      g.globalAlpha = 0.4;
      if (call.return >= 0) {  // else it is in flight to the end of the run
        g.fillStyle = call.outcome === 'ok' ? colour : this.stripes(g, colour, call.outcome === 'fail' ? '\\' : '/', 6);
        g.fillRect(left, top, right - left, height);
      }
      g.globalAlpha = 1;
      g.strokeStyle = colour;
      g.lineWidth = 1;
      g.strokeRect(left + 0.5, top + 0.5, Math.max(1, right - left - 1), height - 1);
      if (right - left > 40 && !lane.compact && !call.sharesRow) {
        this.label(story.text(call.invoke).replace(/^begins /, ''), left, right, [middle], colours.ink, {font: FONTS.small});
      }
    }
    this.drawMarks(g, story.notes, colours.faint);
  },

  drawData(g) {
    this.drawMarks(g, this.story.executions, this.colours.commit);
  },

  // A diamond for each of these events, and its text if there is room before the next one of its lane.
  drawMarks(g, events, colour) {
    const {story, view} = this;
    const next = new Map();  // by y: the x of the mark that follows
    const areFew = events.filter((i) => story.time[i] >= view.t0 && story.time[i] <= view.t1).length <= LABELLED_MARKS_MAX;
    g.fillStyle = colour;
    for (let at = events.length - 1; at >= 0 && story.time[events[at]] >= view.t0; --at) {
      const i = events[at];
      const y = story.time[i] <= view.t1 ? this.eventY(i) : null;
      if (y === null) continue;
      const x = this.x(story.time[i]), right = next.has(y) ? next.get(y) : this.width;
      if (right - x < 7 && next.has(y)) continue;
      next.set(y, x);
      g.beginPath();
      g.moveTo(x - 3, y); g.lineTo(x, y - 3.5); g.lineTo(x + 3, y); g.lineTo(x, y + 3.5);
      g.fill();
      if (areFew && right - x > 60 && !this.laneOf[story.laneOf[i]].compact && !story.proof.includes(i)) {
        this.label(story.text(i), x + 1, right, [y], this.colours.ink, {font: FONTS.small, rank: RANK.minor});
      }
    }
  },
});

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
    const ends = new Map();  // the right edge drawn in each row; calls that share a pixel are drawn once
    for (const [call, left, right] of this.inView(story.callList)) {
      const lane = this.laneOf[call.lane];
      if (!lane) continue;
      const {top, height, middle} = this.callRow(lane, call);
      if (right - left < 2 && right <= (ends.get(top) || 0) + 0.7) continue;
      ends.set(top, right);
      const colour = {ok: colours.ok, fail: colours.fail, unknown: colours.unknown}[call.outcome] || colours.faint;
      if (call.return >= 0) {  // else it is in flight to the end of the run
        const style = call.outcome === 'ok' ? colour : this.stripes(g, colour, call.outcome === 'fail' ? '\\' : '/', 6);
        fillBox(g, style, 0.4, left, top, right - left, height);
      }
      strokeBox(g, colour, 1, left + 0.5, top + 0.5, Math.max(1, right - left - 1), height - 1);
      if (right - left > 40 && !lane.compact && !call.sharesRow) {
        this.label(story.text(call.invoke).replace(/^begins /, ''), left, right, [middle], colours.ink, {font: FONTS.small});
      }
    }
  },

  // Draws a diamond for each event, and its text if that fits before the next mark of the lane.
  drawMarks(g, events, colour) {
    const {story, view} = this;
    const next = new Map();  // by y: the x of the mark that follows
    const visible = events.filter(view.contains), areFew = visible.length <= LABELLED_MARKS_MAX;
    for (const i of visible.reverse()) {
      const y = this.eventY(i);
      if (y === null) continue;
      const x = this.x(story.time[i]), right = next.has(y) ? next.get(y) : this.width;
      if (right - x < 7 && next.has(y)) continue;
      next.set(y, x);
      fillPolygon(g, colour, [[x - 3, y], [x, y - 3.5], [x + 3, y], [x, y + 3.5]]);
      if (areFew && right - x > 60 && !this.laneOf[story.laneOf[i]].compact && !story.proof.includes(i)) {
        this.label(story.text(i), x + 1, right, [y], this.colours.ink, {font: FONTS.small, rank: RANK.minor});
      }
    }
  },
});

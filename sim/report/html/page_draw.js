// Draws the visible part of the timeline on a canvas, as `view` specifies, with densities where arrows would blur. This
// file has the layout, the frame and the nodes; page_draw_*.js add the rest to Timeline.
'use strict';

const GUTTER = 124;        // pixels for the lanes' names
const NODE_LANE_MIN = 70, NODE_LANE_MAX = 110, NODE_LANE_COMPACT = 22;
const CALL_ROW = 15, CLIENT_LANE_COMPACT = 13, DATA_LANE = 22, FAULT_ROW = 15;
const ARROWS_MAX = 2500;  // more visible arrows are drawn as a density
const POINTS_MAX = 1500;  // with more visible events, no points are drawn
const BAND = 17;           // height of a role's band

const ROLE_SIGN = {'leader': '★', 'candidate': '◆', 'pre-candidate': '◇', 'follower': '●'};
const DOWN_LABELS = {'power': '✕ no power', 'process': '✕ killed', 'stop': '✕ stopped by itself', 'given-up': '✕ given up'};
const NOTICE_SIGN = {'became-leader': '★', 'truncated-log': '✂', 'snapshot-installed': '⬇', 'snapshot-rejected': '⚠', 'stepped-down': '▽'};
const MESSAGE_COLOURS = ['--m1', '--m2', '--m3', '--m4', '--m5', '--m6', '--m7', '--m8', '--m9', '--m10'];

function formatTime(us, step) {
  const digits = step === undefined ? 6 : Math.max(0, Math.min(6, 6 - Math.floor(Math.log10(step) + 1e-9)));
  return (us / 1e6).toFixed(digits);
}

function fillBox(g, style, alpha, ...box) {
  g.fillStyle = style;
  g.globalAlpha = alpha;
  g.fillRect(...box);
  g.globalAlpha = 1;
}

function strokeBox(g, colour, width, ...box) {
  g.strokeStyle = colour;
  g.lineWidth = width;
  g.strokeRect(...box);
}

// Each of `lines` is a list of points [x, y].
function makePath(g, lines) {
  g.beginPath();
  for (const points of lines) points.forEach(([x, y], i) => i ? g.lineTo(x, y) : g.moveTo(x, y));
}

function strokeLines(g, lines, {colour, width = 1, alpha = 1, dash = []}) {
  g.strokeStyle = colour;
  g.lineWidth = width;
  g.globalAlpha = alpha;
  g.setLineDash(dash);
  makePath(g, lines);
  g.stroke();
  g.setLineDash([]);
  g.globalAlpha = 1;
}

function fillPolygon(g, colour, points) {
  g.fillStyle = colour;
  makePath(g, [points]);
  g.fill();
}

class Timeline {
  constructor(story, explanation, view, canvas, axis, overview) {
    Object.assign(this, {story, explanation, view, canvas, axis, overview});
    this.drawn = {arrows: 0, density: false, points: 0, lanes: 0, frame_ms: 0};
  }

  // ---- Layout

  // Omits lanes without events. While the view shows the proof and space is short, unrelated lanes are compact.
  layout() {
    const {story, view} = this;
    const lanes = story.lanes.filter((lane) => lane.kind !== 'end' && lane.isUsed && !view.hiddenLanes.has(lane.name))
      .map((lane) => Object.assign({}, lane));
    const suspects = view.onProof ? this.explanation.suspects.length : 0;
    this.faultRows = suspects ? Math.min(suspects + 1, story.faults.length) : story.faultRows;
    const heightOf = (lane) => ({
      fault: 8 + FAULT_ROW * this.faultRows, data: DATA_LANE,
      node: lane.compact ? NODE_LANE_COMPACT : NODE_LANE_MIN,
      client: lane.compact ? CLIENT_LANE_COMPACT : 7 + CALL_ROW * lane.rows})[lane.kind];
    const spare = () => this.canvas.parentElement.clientHeight - 10 - lanes.reduce((sum, lane) => sum + heightOf(lane), 0);
    for (const kind of ['client', 'node']) {
      if (!view.onProof || spare() >= 0) break;
      for (const lane of lanes) if (lane.kind === kind) lane.compact = !this.explanation.lanes.has(lane.number);
    }
    const tall = lanes.filter((lane) => lane.kind === 'node' && !lane.compact);
    const extra = Math.max(0, Math.min(NODE_LANE_MAX - NODE_LANE_MIN, Math.floor(spare() / Math.max(1, tall.length))));
    let y = 4;
    for (const lane of lanes) {
      const isTall = tall.includes(lane);
      lane.y = y;
      lane.height = heightOf(lane) + (isTall ? extra : 0);
      lane.anchor = y + (isTall ? BAND + 12 : lane.height / 2);
      y += lane.height;
    }
    this.lanes = lanes;
    this.laneOf = story.lanes.map((each) => lanes.find((lane) => lane.number === each.number));
    this.height = y + 6;
    this.drawn.lanes = lanes.length;
  }

  get width() { return this.canvas.clientWidth; }
  x(time) { return GUTTER + (time - this.view.t0) / (this.view.t1 - this.view.t0) * (this.width - GUTTER); }
  timeAt(x) { return this.view.t0 + (x - GUTTER) / (this.width - GUTTER) * (this.view.t1 - this.view.t0); }

  eventY(i) {
    const lane = this.laneOf[this.story.laneOf[i]];
    if (!lane) return null;
    const {story} = this;
    if (lane.kind === 'fault') return this.faultY(story.faultOf(i)) + FAULT_ROW / 2 - 1;
    const call = lane.kind === 'client' && story.callOf(i);
    return call ? this.callRow(lane, call).middle : lane.anchor;
  }

  // ---- Colours from the style sheet

  readColours() {
    const style = getComputedStyle(document.documentElement);
    this.colours = {};
    for (const name of ['--ground', '--lane', '--line', '--ink', '--faint', '--leader', '--candidate',
      '--pre-candidate', '--follower', '--on-leader', '--on-candidate', '--on-pre-candidate',
      '--on-follower', '--ok', '--fail', '--unknown', '--fault', '--down', '--pause', '--clock',
      '--group-a', '--group-b', '--proof', '--cursor', '--last', '--commit', '--applied', '--disk',
      '--lost', ...MESSAGE_COLOURS]) {
      this.colours[name.slice(2)] = style.getPropertyValue(name).trim();
    }
    this.patterns = {};
  }

  colourOfMessage(what) {
    if (what === 'client') return this.colours.faint;
    const kinds = this.story.messageKinds.filter((kind) => kind !== 'client');
    return this.colours['m' + (kinds.indexOf(what) % MESSAGE_COLOURS.length + 1)];
  }

  // Returns a stripe pattern, so that shaded areas differ by more than colour.
  stripes(g, colour, direction, gap) {
    const key = colour + direction + gap;
    if (!this.patterns[key]) {
      const tile = document.createElement('canvas');
      tile.width = tile.height = gap;
      const p = tile.getContext('2d');
      p.strokeStyle = colour;
      p.lineWidth = 1.4;
      p.beginPath();
      for (const shift of [-gap, 0, gap]) {
        if (direction === '/') { p.moveTo(shift, gap); p.lineTo(shift + gap, 0); }
        if (direction === '\\') { p.moveTo(shift, 0); p.lineTo(shift + gap, gap); }
        if (direction === '|') { p.moveTo(gap / 2, 0); p.lineTo(gap / 2, gap); }
        if (direction === '.') { p.rect(gap / 2, gap / 2, 1, 1); }
      }
      p.stroke();
      this.patterns[key] = g.createPattern(tile, 'repeat');
    }
    return this.patterns[key];
  }

  // ---- A frame

  prepare(canvas, height) {
    const ratio = window.devicePixelRatio || 1;
    const width = canvas.clientWidth;
    if (canvas.width !== Math.round(width * ratio) || canvas.height !== Math.round(height * ratio)) {
      canvas.width = Math.round(width * ratio);
      canvas.height = Math.round(height * ratio);
      canvas.style.height = height + 'px';
    }
    const g = canvas.getContext('2d');
    g.setTransform(ratio, 0, 0, ratio, 0, 0);
    g.clearRect(0, 0, width, height);
    g.font = FONTS.normal;
    g.textBaseline = 'middle';
    return g;
  }

  draw() {
    const begin = performance.now();
    this.layout();
    const g = this.prepare(this.canvas, this.height);
    this.labels = new Labels(this.width, this.height, this.colours);
    this.findIndexRange();
    this.drawAxis();
    this.drawLanes(g);
    g.save();
    g.beginPath();
    g.rect(GUTTER, 0, this.width - GUTTER, this.height);
    g.clip();
    this.drawFaults(g);
    for (const lane of this.lanes) if (lane.kind === 'node') this.drawNode(g, lane);
    this.drawArrows(g);
    this.drawCalls(g);
    this.drawMarks(g, this.story.notes, this.colours.faint);
    this.drawMarks(g, this.story.executions, this.colours.commit);
    this.drawPoints(g);
    this.drawRelated(g);
    this.drawEnd(g);
    this.drawCursor(g);
    this.drawProof(g);
    g.restore();
    this.labels.write(g);
    this.drawOverview();
    this.drawn.frame_ms = performance.now() - begin;
  }

  drawAxis() {
    const g = this.prepare(this.axis, 22);
    const {view, colours} = this;
    const span = view.t1 - view.t0;
    const wanted = span / Math.max(2, (this.width - GUTTER) / 110);
    let step = Math.pow(10, Math.ceil(Math.log10(Math.max(1, wanted))));
    for (const smaller of [step / 5, step / 2]) if (smaller >= wanted && smaller >= 1) { step = smaller; break; }
    this.ticks = [];  // x coordinates
    g.fillStyle = colours.ink;
    g.fillText('seconds', 8, 11);
    g.textAlign = 'center';
    for (let t = Math.ceil(view.t0 / step) * step; t <= view.t1; t += step) {
      const x = this.x(t);
      if (x >= GUTTER) strokeLines(g, [[[x, 17], [x, 22]]], {colour: colours.line});
      if (x > GUTTER + 18 && x < this.width - 22) g.fillText(formatTime(t, step), x, 9);
      this.ticks.push(x);
    }
    g.textAlign = 'left';
  }

  // A line through all lanes.
  vertical(x) { return [[x, 0], [x, this.height]]; }

  drawLanes(g) {
    const {colours, view} = this;
    this.lanes.forEach((lane, i) => {
      if (lane.kind === 'node' || i % 2) fillBox(g, colours.lane, 1, 0, lane.y, this.width, lane.height - (lane.kind === 'node' ? 4 : 0));
    });
    const grid = this.ticks.map((x) => Math.round(x) + 0.5).filter((x) => x >= GUTTER);
    strokeLines(g, grid.map((x) => this.vertical(x)), {colour: colours.line, alpha: 0.5});
    for (const lane of this.lanes) {
      if (lane.kind === 'node') this.drawNodeName(lane, view.cursor);
      else this.labels.add(lane.title, colours.ink, [{x: 8, y: lane.y + lane.height / 2}], {rank: RANK.name, maxWidth: GUTTER - 10});
    }
  }

  // Draws the node's name beside its lane, and its state at event `at`.
  drawNodeName(lane, at) {
    const {colours, story} = this;
    const now = story.nodeSummaryAt(lane.node, at);
    const line = (text, row, colour, x = 8, font = FONTS.normal) =>
      this.labels.add(text, colour, [{x, y: lane.y + 9 + row * 13}], {rank: RANK.name, font, maxWidth: GUTTER - x - 2});
    line(lane.name, 0, colours.ink, 8, FONTS.name);
    const beside = 8 + 11 * lane.name.length;
    if (now.down) return line('✕ down', 0, colours.unknown, beside);
    if (!now.state) return;
    const s = now.state;
    line(now.paused ? '‖ paused' : ROLE_SIGN[s.role] + ' ' + s.role, 0, colours.ink, beside);
    if (lane.compact) return;
    line('term ' + s.term, 1, colours.ink);
    line('last ' + s.last, 2, colours.last);
    line('commit ' + s.commit, 3, colours.commit);
    line('applied ' + s.applied, 4, colours.applied);
  }

  visible(span) { return span.to >= this.view.t0 && span.from <= this.view.t1; }

  // Returns the left and right edge in pixels, clamped so that labels stay within the lane.
  edges(span) {
    const left = Math.max(GUTTER, this.x(span.from));
    return [left, Math.max(left + 1.5, Math.min(this.width, this.x(span.to)))];
  }

  // Returns [span, left edge, right edge] for each visible span.
  inView(spans) { return spans.filter((span) => this.visible(span)).map((span) => [span, ...this.edges(span)]); }

  // A label between two edges, in the first of the rows `ys` that is free.
  label(text, left, right, ys, colour, options) {
    if (right - left < 14) return;
    this.labels.add(text, colour, ys.map((y) => ({x: left + 5, y})), Object.assign({maxWidth: right - left - 9}, options));
  }

  drawNode(g, lane) {
    const {colours, story} = this;
    const of = story.byNode[lane.node];
    for (const [span, left, right] of this.inView(of.roles)) {
      fillBox(g, colours[span.role], 1, left, lane.y, right - left, BAND);
      if (right - left < 5) continue;
      fillBox(g, colours.ground, 1, left, lane.y, 1, BAND);
      const sign = ROLE_SIGN[span.role];
      const ink = colours['on-' + span.role];
      const text = right - left < 60 ? `${sign} ${span.term}` : `${sign} ${span.role}, term ${span.term}`;
      this.label(text, left, right, [lane.y + BAND / 2], ink);
    }
    if (!lane.compact) {
      this.drawIndexes(g, lane, of);
      this.drawDisk(g, lane, of.disk);
    }
    for (const [span, left, right] of this.inView(of.down)) {
      this.cover(g, lane, left, right, colours.down, '/', DOWN_LABELS[span.what] || '✕ ' + span.what);
    }
    for (const [, left, right] of this.inView(of.paused)) this.cover(g, lane, left, right, colours.pause, '|', '‖ paused');
  }

  cover(g, lane, left, right, colour, direction, text) {
    fillBox(g, colour, 0.35, left, lane.y, right - left, lane.height - 4);
    fillBox(g, this.stripes(g, colour, direction, 9), 0.5, left, lane.y, right - left, lane.height - 4);
    if (right - left > 44) {
      this.label(text, left + 2, right, [lane.y + (lane.compact ? BAND / 2 : 51)], this.colours.ink, {backing: this.colours.ground});
    }
  }

  // Draws the writes to the log, and above them those to state.db. Writes that share a pixel are drawn once.
  drawDisk(g, lane, spans) {
    const ends = {log: -1, state: -1};
    for (const [{file}, left, right] of this.inView(spans)) {
      if (right <= ends[file] + 0.7) continue;
      ends[file] = right;
      const [colour, above] = file === 'log' ? [this.colours.disk, 8] : [this.colours.applied, 12];
      fillBox(g, colour, 1, left, lane.y + lane.height - above, right - left, 3);
    }
  }

  // Plots the last, committed and applied index as steps, with at most one value for each pixel.
  drawIndexes(g, lane, of) {
    const {story, colours, view} = this;
    const bottom = lane.y + lane.height - 13, height = lane.height - BAND - 38;
    const low = this.indexLow, range = Math.max(1, this.indexHigh - low);
    const first = upperBound(of.stateTime, view.t0) - 1, last = upperBound(of.stateTime, view.t1) - 1;
    if (last < 0) return;
    const steps = [];  // each x, and the state from there on
    const add = (x, at) => steps.push({x, state: story.state(of.stateEvent[at])});
    if (first >= 0) add(GUTTER, first);
    if (last - first <= this.width - GUTTER) {
      for (let i = first + 1; i <= last; ++i) add(this.x(of.stateTime[i]), i);
    } else {
      const perPixel = this.timeAt(GUTTER + 1) - this.timeAt(GUTTER);
      for (let x = GUTTER, i = Math.max(0, first); x <= this.width; ++x) {
        const until = view.t0 + (x - GUTTER) * perPixel;
        while (i < last && of.stateTime[i + 1] <= until) ++i;
        add(x, i);
      }
    }
    for (const [name, width] of [['last', 1], ['commit', 1.6], ['applied', 1]]) {
      const points = [];
      let before = null;
      for (const {x, state} of steps) {
        const y = bottom - (Math.max(low, state[name]) - low) / range * height;
        if (before === null) points.push([x, y]);
        else if (y !== before) points.push([x, before], [x, y]);
        before = y;
      }
      points.push([this.width, before]);
      strokeLines(g, [points], {colour: colours[name], width, dash: name === 'applied' && steps.length < 300 ? [3, 2] : []});
    }
  }

  // Finds the range of the index plots, over all nodes within the view.
  findIndexRange() {
    const {story, view} = this;
    let low = Infinity, high = 0;
    for (const of of story.byNode) {
      const first = Math.max(0, upperBound(of.stateTime, view.t0) - 1);
      const last = upperBound(of.stateTime, view.t1) - 1;
      for (const at of [first, last]) {
        if (at < 0 || at >= of.stateEvent.length) continue;
        const s = story.state(of.stateEvent[at]);
        low = Math.min(low, s.applied, s.commit);
        high = Math.max(high, s.last, s.commit);
      }
    }
    this.indexLow = low === Infinity ? 0 : low;
    this.indexHigh = high;
  }

  // Draws events as points if they are few enough, except those that other marks show.
  drawPoints(g) {
    const {story, view, colours} = this;
    const first = upperBound(story.time, view.t0 - 1), last = upperBound(story.time, view.t1);
    this.drawn.points = 0;
    const K = story.KIND;
    const few = last - first <= POINTS_MAX;
    const from = few ? first : upperBound(story.noticeTime, view.t0 - 1);
    const to = few ? last : upperBound(story.noticeTime, view.t1);
    for (let at = from; at < to; ++at) {
      const i = few ? at : story.notices[at];
      const kind = story.kind[i];
      if (!view.shows(i)) continue;
      const y = this.eventY(i);
      if (y === null || kind === K.verdict) continue;
      const x = this.x(story.time[i]);
      const sign = kind === K.notice && NOTICE_SIGN[story.what(i)];
      if (sign) this.labels.add(sign, colours.ink, [{x, y: y - 1, align: 0.5}], {font: FONTS.sign, left: GUTTER});
      if (sign || !few) continue;
      ++this.drawn.points;
      g.fillStyle = colours.ink;
      g.beginPath();
      g.arc(x, y, kind === K.state ? 1.4 : 2.1, 0, 7);
      g.fill();
    }
    for (const i of view.matches.filter(view.contains)) {
      const y = this.eventY(i);
      if (y !== null) strokeBox(g, colours.cursor, 1.5, this.x(story.time[i]) - 4, y - 4, 8, 8);
    }
  }

  ring(g, i, colour, radius) {
    const y = this.eventY(i);
    if (y === null) return;
    g.strokeStyle = colour;
    g.lineWidth = 2;
    g.beginPath();
    g.arc(this.x(this.story.time[i]), y, radius, 0, 7);
    g.stroke();
  }

  drawRelated(g) {
    const {story, view, colours} = this;
    if (view.cursor < 0) return;
    const chain = new Set([view.cursor, ...story.relatedTo(view.cursor)]);
    for (const arrow of this.arrows) {
      if (chain.has(arrow.sendEvent) && chain.has(arrow.endEvent)) this.drawArrow(g, arrow, 1, 2.6);
    }
    for (const i of chain) this.ring(g, i, colours.cursor, i === view.cursor ? 6 : 4.5);
  }

  // Blanks the area after the end of the run.
  drawEnd(g) {
    const x = this.x(this.story.end);
    if (x >= this.width) return;
    fillBox(g, this.colours.ground, 1, x + 1, 0, this.width - x, this.height);
    strokeLines(g, [this.vertical(x + 1.5)], {colour: this.colours.faint});
    this.label('end', x + 3, this.width, [12], this.colours.faint, {rank: RANK.minor});
  }

  drawCursor(g) {
    const {story, view, colours} = this;
    if (view.cursor >= 0) strokeLines(g, [this.vertical(this.x(story.time[view.cursor]))], {colour: colours.cursor, width: 1.5});
  }

  // ---- Hit testing

  // Returns the event that is drawn nearest to a point, or -1.
  eventAt(px, py) {
    const {story, view} = this;
    let best = -1, distance = 81;
    const reach = this.timeAt(px + 9) - this.timeAt(px);
    const time = this.timeAt(px);
    const offer = (i, d) => {
      if (d < distance) { distance = d; best = i; }
    };
    const last = upperBound(story.time, time + reach);
    for (let i = upperBound(story.time, time - reach), seen = 0; i < last && seen < 20000; ++i, ++seen) {
      if (!view.shows(i)) continue;
      const y = this.eventY(i);
      if (y === null) continue;
      const dx = this.x(story.time[i]) - px, dy = y - py;
      offer(i, dx * dx + dy * dy - (story.proof.includes(i) ? 30 : 0));
    }
    if (best >= 0) return best;
    for (const call of story.callList) {
      const lane = this.laneOf[call.lane];
      if (lane && call.from <= time && call.to >= time && Math.abs(py - this.callRow(lane, call).middle) <= CALL_ROW / 2) return call.invoke;
    }
    for (const fault of story.faults) {
      if (py >= this.faultY(fault) && py < this.faultY(fault) + FAULT_ROW &&
          fault.from <= time + reach && fault.to >= time - reach && !view.hiddenFaults.has(fault.what)) return fault.event;
    }
    if (this.drawn.density) return -1;
    distance = 36;
    for (const arrow of this.arrows) {
      const x0 = this.x(arrow.sent), x1 = this.x(arrow.arrived);
      const y0 = this.laneOf[arrow.from].anchor, y1 = this.laneOf[arrow.to].anchor;
      const length = (x1 - x0) ** 2 + (y1 - y0) ** 2 || 1;
      const along = Math.max(0, Math.min(1, ((px - x0) * (x1 - x0) + (py - y0) * (y1 - y0)) / length));
      const d = (x0 + along * (x1 - x0) - px) ** 2 + (y0 + along * (y1 - y0) - py) ** 2;
      offer(arrow.sendEvent, d);
    }
    return best;
  }
}

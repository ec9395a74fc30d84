// The controls: what is in view, what is chosen, filters, keys, the place in the address.
'use strict';

(function() {
  const $ = (id) => document.getElementById(id);
  const story = new Story(JSON.parse($('story-data').textContent));
  const explanation = new Explanation(story);
  const K = story.KIND;
  const verdict = story.count - 1;
  const failed = verdict >= 0 && story.kind[verdict] === K.verdict && story.what(verdict) !== 'clean';
  const run = story.isAboutProgram ? new ProgramRun(story) : null;

  const view = {
    t0: 0, t1: Math.max(1, story.end), cursor: -1,
    onProof: false,  // what the proof is not about is drawn smaller and fainter
    hiddenLanes: new Set(), hiddenMessages: new Set(), hiddenFaults: new Set(), matches: [],
    contains(i) { return story.time[i] >= view.t0 && story.time[i] <= view.t1; },
    // Whether the filters let the event be seen and stepped to.
    shows(i) {
      const kind = story.kind[i];
      if (view.hiddenLanes.has(story.lane(i))) return false;
      if (kind === K.send || kind === K.receive || kind === K.duplicate || kind === K.lost) {
        return !view.hiddenMessages.has(story.client[i] >= 0 ? 'client' : story.what(i));
      }
      if (kind === K.request || kind === K.arrive || kind === K.answer || kind === K.reply || kind === K.serve) return !view.hiddenMessages.has('client');
      if (kind === K.fault || kind === K.fault_end) return !view.hiddenFaults.has(story.what(i));
      return true;
    },
  };
  const timeline = new Timeline(story, explanation, view, $('canvas'), $('axis'), $('overview'));
  const panel = new Panel(story, $('details'), $('steps'), (i) => choose(i, true));

  // ---- What is in view

  let frame = 0;
  function redraw() {
    if (!frame) frame = requestAnimationFrame(() => { frame = 0; drawNow(); });
  }
  function drawNow() {
    if (isFolded()) return;
    timeline.draw();
    const span = view.t1 - view.t0;
    $('span').textContent = `${formatTime(view.t0, span / 100)} to ${formatTime(view.t1, span / 100)} s`;
    $('density').hidden = !timeline.drawn.density;
    $('density').textContent = `${timeline.drawn.arrows} messages in view: drawn as a density, zoom in for arrows`;
  }

  const SPAN_MIN = 20;  // microseconds
  function setView(t0, t1) {
    let span = Math.min(Math.max(t1 - t0, SPAN_MIN), Math.max(SPAN_MIN, story.end * (view.onProof ? 1.5 : 1.04)));
    // Marks at the very end of the run have room beside them.
    t0 = Math.max(-span * 0.05, Math.min(t0, story.end - span * (span < story.end || view.onProof ? 0.7 : 0.97)));
    view.t0 = t0;
    view.t1 = t0 + span;
    redraw();
    rememberPlace();
  }
  function centerOn(time, span = view.t1 - view.t0) { setView(time - span / 2, time + span / 2); }
  function zoom(factor, around) {
    const center = around === undefined ? (view.cursor >= 0 && view.contains(view.cursor) ? story.time[view.cursor] : (view.t0 + view.t1) / 2) : around;
    setView(center - (center - view.t0) * factor, center + (view.t1 - center) * factor);
  }
  function pan(fraction) {
    const by = (view.t1 - view.t0) * fraction;
    setView(view.t0 + by, view.t1 + by);
  }
  function fit() {
    view.onProof = false;
    setView(-story.end * 0.01, story.end * 1.01);
  }

  // Chooses an event; `reveal` moves the view if it is not in it.
  function choose(i, reveal) {
    if (i < 0 || i >= story.count) return;
    if (isFolded()) setFolded(false);
    view.cursor = i;
    panel.show(i);
    $('time').value = formatTime(story.time[i]);
    for (const button of document.querySelectorAll('#broken [data-event]')) {
      button.classList.toggle('chosen', Number(button.dataset.event) === i);
    }
    if (reveal && !view.contains(i)) centerOn(story.time[i]);
    redraw();
    rememberPlace();
  }
  // The last event at or before a time.
  function chooseTime(time) { choose(Math.max(0, upperBound(story.time, time) - 1), true); }

  function step(direction, sameLane) {
    const lane = sameLane && view.cursor >= 0 ? story.lane(view.cursor) : null;
    for (let i = view.cursor + direction; i >= 0 && i < story.count; i += direction) {
      if (view.shows(i) && (lane === null || story.lane(i) === lane)) return choose(i, true);
    }
  }

  // ---- The proof

  let proofAt = -1;
  // The proof and the faults near it in one view, with its last event chosen.
  function showViolation() {
    view.onProof = true;
    proofAt = story.proof.length - 1;
    setView(...explanation.view());
    chooseOfProof();
  }
  // One event of the proof, from near.
  function goToProof(number) {
    if (!story.proof.length) return;
    view.onProof = true;
    proofAt = (number + story.proof.length) % story.proof.length;
    const time = story.time[story.proof[proofAt]];
    setView(time - 30000, time + 15000);
    chooseOfProof();
  }
  function chooseOfProof() {
    choose(story.proof[proofAt], true);
    scrollToCursor();
    const line = $('proof').children[proofAt];
    $('proof').scrollTop = Math.max(0, line.offsetTop + line.offsetHeight - $('proof').clientHeight);
  }

  function scrollToCursor() {
    timeline.draw();  // so that the lanes have their places
    const y = timeline.eventY(view.cursor);
    if (y !== null) $('scroller').scrollTop = Math.max(0, y + 40 - $('scroller').clientHeight);
  }

  // ---- An external program: its view comes first, and the rest is folded

  function isFolded() { return document.body.classList.contains('folded'); }
  function setFolded(folds) {
    document.body.classList.toggle('folded', folds);
    $('unfold').setAttribute('aria-expanded', String(!folds));
    if (!folds) return $('unfold').scrollIntoView();
    // A place in the address would unfold the timeline at the next reload.
    clearTimeout(hashTimer);
    history.replaceState(null, '', location.pathname + location.search);
  }
  // Shows an event with the whole of its call or fault, and at least the second around it.
  function showInTimeline(i) {
    const {from, to} = story.faultOf(i) || (story.kind[i] === K.call && story.callOf(i)) || {from: story.time[i], to: story.time[i]};
    const span = Math.max(1e6, (to - from) * 1.5);
    setFolded(false);
    view.onProof = false;
    setView(from - span * 0.2, from + span * 0.8);
    choose(i, true);
    scrollToCursor();
  }
  function fillProgram() {
    const programView = new ProgramView(run, showInTimeline);
    programView.fill($('program'));
    $('facts').textContent = programView.facts();
    $('verdict').textContent = failed ? '✕ failed' : '✓ passed';
    $('why').hidden = $('more').hidden = true;
    $('unfold').hidden = false;
    document.body.classList.add('program', 'folded');
  }

  // The same numbers as `lockstep-sim run` prints.
  function factsText() {
    const {planned, totals} = story.packed;
    const size = `${counted(story.nodes, 'node')}, ${counted(story.packed.clients, 'client')}`;
    const plan = `plan: ${counted(planned.operations, 'operation')}, ${counted(planned.faults, 'fault')}`;
    const time = `${formatTime(story.end, 1e3)} s simulated`;
    if (!totals) return `${size} · ${plan} · ${time}`;
    // An application's calls are not operations of the history.
    const outcomes = totals.ok + totals.fail + totals.unknown === 0 && /^application /m.test(story.packed.plan) ? '' :
      ` · operations: ${totals.ok} ok, ${totals.fail} certainly not done, ${totals.unknown} unknown`;
    return `${size} · ${plan} · ${time}, ${counted(totals.events, 'event')}${outcomes}`;
  }

  function fillViolation() {
    const lines = story.text(verdict).trimEnd().split('\n');
    $('why').textContent = lines[0];
    $('more').hidden = lines.length < 2;
    $('more').open = lines.length < 5;
    $('more-text').textContent = lines.slice(1).join('\n');
    story.proof.forEach((i, number) => $('proof').append(panel.eventLine(i, String(number + 1))));
    $('next-proof').hidden = story.proof.length < 2;
    for (const fault of explanation.suspects) $('suspects').append(panel.eventLine(fault.event, explanation.letter(fault)));
    const remark = explanation.unlisted ? `and ${counted(explanation.unlisted, 'more fault')}` : explanation.suspects.length ? '' :
      run && !story.faults.length ? 'no fault began' : 'none';
    if (remark) $('suspects').append(element('li', {class: 'when'}, remark));
    $('broken').hidden = false;
  }

  function fillHeader() {
    const {program, release, seed, command} = story.packed;
    const name = [program, release].filter(Boolean).join(' ') + (seed ? `, seed ${seed}` : '');
    const outcome = failed ? story.what(verdict) : story.kind[verdict] === K.verdict ? 'clean' : 'no verdict';
    document.title = `${name}: ${outcome}`;
    $('title').textContent = name;
    $('verdict').textContent = failed ? `✕ violated: ${outcome}` : outcome === 'clean' ? '✓ clean' : outcome;
    $('verdict').className = failed ? 'failed' : outcome === 'clean' ? 'clean' : '';
    $('facts').textContent = factsText();
    $('command').textContent = command;
    if (failed) fillViolation();
    if (run) fillProgram();
    const {settings} = story.packed;
    const row = (tag, cells) => element('tr', {}, ...cells.map((cell) => element(tag, {}, String(cell))));
    $('settings').append(row('th', ['setting', 'here', 'default']), ...settings.map((cells) => row('td', cells)));
    $('settings-count').textContent = String(settings.length);
    $('plan-text').textContent = story.packed.plan;
  }

  // ---- Filters

  function checkbox(name, group, hidden, label) {
    const box = element('input', {type: 'checkbox', 'data-filter': group + ':' + name});
    box.checked = !hidden.has(name);
    box.addEventListener('change', () => {
      if (box.checked) hidden.delete(name); else hidden.add(name);
      redraw();
      showFilterCount();
    });
    const sample = group === 'messages' ? element('i', {class: 'sample', style: `background:${timeline.colourOfMessage(name)}`}) : '';
    return element('label', {}, box, sample, label || name);
  }
  function fillFilters() {
    $('filters').replaceChildren();
    const group = (title, names, key, hidden, label) => {
      if (!names.length) return;
      const boxes = names.map((name) => checkbox(name, key, hidden, label && label(name)));
      const all = (on) => () => {
        for (const name of names) if (on) hidden.delete(name); else hidden.add(name);
        fillFilters();
        redraw();
      };
      $('filters').append(element('fieldset', {}, element('legend', {}, title + ' ',
        element('button', {type: 'button', onclick: all(true)}, 'all'), element('button', {type: 'button', onclick: all(false)}, 'none')), ...boxes));
    };
    const lanes = (kind) => story.lanes.filter((lane) => lane.kind === kind && lane.isUsed).map((lane) => lane.name);
    const title = (name) => story.lanes.find((lane) => lane.name === name).title;
    group('Messages', story.messageKinds, 'messages', view.hiddenMessages, (name) => name === 'client' ? 'of clients' : name);
    group('Nodes', lanes('node'), 'lanes', view.hiddenLanes, title);
    group('Clients', lanes('client'), 'lanes', view.hiddenLanes, title);
    group('Faults', story.faultKinds, 'faults', view.hiddenFaults);
    showFilterCount();
  }
  function showFilterCount() {
    const hidden = view.hiddenLanes.size + view.hiddenMessages.size + view.hiddenFaults.size;
    $('filter-count').textContent = hidden ? `(${hidden} hidden)` : '';
  }

  // ---- Search

  let searchText = null;
  function search(query) {
    query = query.trim().toLowerCase();
    view.matches = [];
    if (query) {
      searchText ??= Array.from({length: story.count}, (_, i) => `${story.lane(i)} ${story.kindName(i)} ${story.text(i)}`.toLowerCase());
      for (let i = 0; i < story.count; ++i) if (searchText[i].includes(query)) view.matches.push(i);
    }
    $('match-count').textContent = query ? `${view.matches.length} found` : '';
    redraw();
  }
  function nextMatch(direction) {
    if (!view.matches.length) return;
    const at = upperBound(view.matches, view.cursor - (direction < 0 ? 1 : 0));
    const next = direction > 0 ? at % view.matches.length : (at - 1 + view.matches.length) % view.matches.length;
    choose(view.matches[next], true);
  }

  // ---- The place in the address: #t=seconds&span=seconds&e=event

  let ownHash = '', hashTimer = 0;
  function rememberPlace() {
    clearTimeout(hashTimer);
    const before = location.hash;
    hashTimer = setTimeout(() => {
      // An address that the user has entered meanwhile stays: its hashchange event may still be queued.
      if (view.cursor < 0 || location.hash !== before) return;
      ownHash = `#t=${formatTime(story.time[view.cursor])}&span=${((view.t1 - view.t0) / 1e6).toFixed(6)}&e=${view.cursor}`;
      history.replaceState(null, '', ownHash);
    }, 150);
  }
  function goToHash() {
    const place = new URLSearchParams(location.hash.slice(1));
    const time = Number(place.get('t')) * 1e6;
    if (!place.has('t') || !Number.isFinite(time)) return false;
    const span = Number(place.get('span')) * 1e6 || (view.t1 - view.t0 < story.end ? view.t1 - view.t0 : 1e6);
    centerOn(time, span);
    const event = place.has('e') ? Number(place.get('e')) : -1;
    // An event's number holds only together with its time: the page may be another run's.
    if (Number.isInteger(event) && event >= 0 && event < story.count && Math.abs(story.time[event] - time) < 2) choose(event, true);
    else chooseTime(time);
    return true;
  }

  // ---- Hands

  const scroller = $('scroller');
  let drag = null;
  const localX = (event) => event.clientX - $('canvas').getBoundingClientRect().left;
  const localY = (event) => event.clientY - $('canvas').getBoundingClientRect().top;
  scroller.addEventListener('wheel', (event) => {
    if (event.shiftKey || Math.abs(event.deltaX) > Math.abs(event.deltaY)) {
      pan((event.deltaX || event.deltaY) / 800);
    } else if (event.altKey) {
      return;  // scrolls the lanes
    } else {
      zoom(Math.exp(event.deltaY * 0.0016), timeline.timeAt(Math.max(GUTTER, localX(event))));
    }
    event.preventDefault();
  }, {passive: false});
  $('canvas').addEventListener('pointerdown', (event) => {
    if (event.button !== 0) return;
    drag = {x: event.clientX, y: event.clientY, t0: view.t0, t1: view.t1, top: scroller.scrollTop, moved: false};
    $('canvas').setPointerCapture(event.pointerId);
  });
  $('canvas').addEventListener('pointermove', (event) => {
    if (drag) {
      const dx = event.clientX - drag.x, dy = event.clientY - drag.y;
      if (Math.abs(dx) + Math.abs(dy) > 4) drag.moved = true;
      if (!drag.moved) return;
      const by = -dx / (timeline.width - GUTTER) * (drag.t1 - drag.t0);
      setView(drag.t0 + by, drag.t1 + by);
      scroller.scrollTop = drag.top - dy;
      return;
    }
    hover(event);
  });
  $('canvas').addEventListener('pointerup', (event) => {
    const clicked = drag && !drag.moved;
    drag = null;
    if (!clicked || localX(event) < GUTTER) return;
    const i = timeline.eventAt(localX(event), localY(event));
    if (i >= 0) choose(i, false); else chooseTime(timeline.timeAt(localX(event)));
  });
  $('canvas').addEventListener('dblclick', (event) => zoom(0.25, timeline.timeAt(localX(event))));
  $('canvas').addEventListener('pointerleave', () => { $('tip').hidden = true; });

  let hoverFrame = 0;
  function hover(event) {
    if (hoverFrame) return;
    const x = localX(event), y = localY(event), left = event.clientX, top = event.clientY;
    hoverFrame = requestAnimationFrame(() => {
      hoverFrame = 0;
      const i = x < GUTTER ? -1 : timeline.eventAt(x, y);
      $('tip').hidden = i < 0;
      $('canvas').style.cursor = i < 0 ? 'grab' : 'pointer';
      if (i < 0) return;
      $('tip').textContent = `${formatTime(story.time[i])}  ${story.lane(i)}  ${panel.short(story.text(i))}`;
      $('tip').style.left = Math.min(left + 14, window.innerWidth - Math.min(420, $('tip').offsetWidth) - 8) + 'px';
      $('tip').style.top = top + 16 + 'px';
    });
  }
  const overviewDrag = (event) => {
    if (!(event.buttons & 1)) return;
    const x = event.clientX - $('overview').getBoundingClientRect().left;
    centerOn((x - GUTTER) / (timeline.width - GUTTER) * story.end);
  };
  $('overview').addEventListener('pointerdown', overviewDrag);
  $('overview').addEventListener('pointermove', overviewDrag);

  let isThemeChosen = false;  // by the user; until then it follows the system's
  function setTheme(isDark) {
    document.documentElement.dataset.theme = isDark ? 'dark' : 'light';
    timeline.readColours();
    fillFilters();
    redraw();
  }

  const buttons = {
    'zoom-in': () => zoom(0.5), 'zoom-out': () => zoom(2), 'zoom-fit': fit,
    'step-back': () => step(-1, false), 'step-on': () => step(1, false),
    'lane-back': () => step(-1, true), 'lane-on': () => step(1, true),
    'next-match': () => nextMatch(1), 'previous-match': () => nextMatch(-1),
    'next-proof': () => goToProof(proofAt + 1), 'whole-proof': () => { if (story.proof.length) showViolation(); },
    'unfold': () => { if (isFolded()) showInTimeline(run.startEvent); else setFolded(true); },
    'help': () => $('help-box').showModal(), 'help-close': () => $('help-box').close(),
    'theme': () => { isThemeChosen = true; setTheme(document.documentElement.dataset.theme !== 'dark'); },
    'plan-save': () => {
      const link = element('a', {href: 'data:text/plain;charset=utf-8,' + encodeURIComponent(story.packed.plan), download: story.packed.seed ? `seed-${story.packed.seed}.plan` : 'run.plan'});
      link.click();
    },
  };
  for (const [id, act] of Object.entries(buttons)) $(id).addEventListener('click', act);
  $('search').addEventListener('input', () => search($('search').value));
  $('search').addEventListener('keydown', (event) => {
    if (event.key === 'Enter') nextMatch(event.shiftKey ? -1 : 1);
    if (event.key === 'Escape') $('search').blur();
  });
  $('time').addEventListener('change', () => {
    const time = Number($('time').value) * 1e6;
    if (Number.isFinite(time)) chooseTime(time);
  });

  const keys = {
    'ArrowRight': () => step(1, false), 'ArrowLeft': () => step(-1, false),
    'Shift+ArrowRight': () => step(1, true), 'Shift+ArrowLeft': () => step(-1, true),
    '+': () => zoom(0.5), '=': () => zoom(0.5), '-': () => zoom(2), 'f': fit, '0': fit,
    'a': () => pan(-0.5), 'd': () => pan(0.5),
    'Home': () => choose(0, true), 'End': () => choose(story.count - 1, true),
    'p': () => goToProof(proofAt + 1), 'Shift+P': () => goToProof(proofAt - 1),
    'n': () => nextMatch(1), 'Shift+N': () => nextMatch(-1), '/': () => $('search').focus(),
    '?': () => $('help-box').showModal(),
  };
  document.addEventListener('keydown', (event) => {
    if (event.target.matches('input, textarea') || event.ctrlKey || event.metaKey || event.altKey || $('help-box').open) return;
    if (isFolded() && event.key !== '?') return;  // the keys scroll the page
    const shifted = event.shiftKey && (event.key.startsWith('Arrow') || /^[A-Z]$/.test(event.key));
    const act = keys[(shifted ? 'Shift+' : '') + event.key];
    if (act) { event.preventDefault(); act(); }
  });
  window.addEventListener('resize', redraw);
  window.addEventListener('hashchange', () => { if (location.hash !== ownHash) goToHash(); });
  matchMedia('(prefers-color-scheme: dark)').addEventListener('change', (event) => { if (!isThemeChosen) setTheme(event.matches); });

  // ---- Begin

  timeline.readColours();
  timeline.layout();
  fillHeader();
  fillFilters();
  fit();
  drawNow();  // so that the lanes have their places, which can then be gone to
  if (!goToHash() && !run) {
    if (failed && story.proof.length) showViolation(); else choose(story.count - 1, false);
  }
  drawNow();

  // For tests and for curious people (docs/simulator/reports.md): what the page holds and shows, and the same
  // things to do as by hand. draw() draws at once and returns the milliseconds that it took.
  window.lockstep = {
    ready: true, story,
    get events() { return story.count; },
    get cursor() { return view.cursor; },
    get time() { return view.cursor < 0 ? null : story.time[view.cursor] / 1e6; },
    get view() { return [view.t0 / 1e6, view.t1 / 1e6]; },
    get proof() { return story.proof.slice(); },
    get suspects() { return explanation.suspects.map((fault) => fault.event); },
    get matches() { return view.matches.length; },
    get hidden() { return [...view.hiddenLanes, ...view.hiddenMessages, ...view.hiddenFaults].sort(); },
    get drawn() { return Object.assign({}, timeline.drawn); },
    get cells() { return Object.assign({}, panel.shownCells); },
    log(node, i) {
      const at = story.nodeAt(node, i === undefined ? view.cursor : i);
      return {base: at.memory.base, terms: at.memory.entries.map((entry) => story.entryTerm(entry)),
              texts: at.memory.entries.map((entry) => story.entryText(entry))};
    },
    place(i) { return [timeline.x(story.time[i]), timeline.eventY(i)]; },
    text: (i) => story.text(i), kind: (i) => story.kindName(i), lane: (i) => story.lane(i),
    choose: (i) => choose(i, true), zoom, pan, fit, search, goToProof, setView: (a, b) => setView(a * 1e6, b * 1e6),
    draw() { drawNow(); return timeline.drawn.frame_ms; },
  };
})();

// The view of an external program's run, above the timeline: its message, hints, faults and clients.
'use strict';

const SHOWN = {faults: 20, clients: 12, connections: 4, streams: 8, streamRequests: 3, firstRows: 25, lastRows: 10};
const OUTCOME_WORDS = {'ok': 'ok', 'fail': 'failed', 'unknown': 'unknown outcome', 'in flight': 'no response until the end',
                       'canceled': 'watch canceled', 'no lease': 'lease not found'};

function formatDuration(us) { return `${formatTime(us, 1e3)} s`; }

// The first `max` items, and how many more there are.
function listed(items, max) { return items.slice(0, max).join(', ') + (items.length > max ? ` and ${items.length - max} more` : ''); }

class ProgramView {
  // `show` opens the timeline at an event.
  constructor(run, show) {
    Object.assign(this, {run, show, story: run.story});
  }

  facts() {
    const {run, story} = this, calls = [...run.calls.values()];
    const outcomes = [['fail', 'failed'], ['unknown', 'with an unknown outcome']].map(([outcome, words]) =>
      `${calls.filter((call) => !call.isStream && call.outcome === outcome).length} ${words}`);
    return [`${counted(story.nodes, 'member')}, ${counted(run.clients.length, 'client')}`, `${counted(run.faults.length, 'fault')} began`,
            `${counted(calls.length, 'call')}: ${outcomes.join(', ')}`, `${formatDuration(story.end)} simulated`].join(' · ');
  }

  fill(section) {
    const {run} = this;
    if (!run.passed) section.append(element('p', {id: 'message'}, run.message));
    if (run.output.length) section.append(element('pre', {id: 'output'}, run.output.join('\n')));
    if (run.findings.length) {
      section.append(element('h2', {}, 'Hints and notes'), element('ul', {id: 'findings', class: 'plain'},
        ...run.findings.map((text) => element('li', {}, element('b', {}, text.match(/^\w+:/)[0]), text.replace(/^\w+:/, '')))));
    }
    section.append(element('h2', {}, 'Faults'), this.faults(), ...this.clients());
    section.hidden = false;
  }

  when(i) {
    const us = this.story.time[i] - this.story.time[this.run.startEvent];
    return (us < 0 ? '−' : '+') + formatDuration(Math.abs(us));
  }

  // A table row that opens the timeline at event i. Its button makes it reachable by keyboard.
  line(i, kind, ...cells) {
    // A drag that selects text also ends with a click.
    const onclick = () => { if (getSelection().isCollapsed) this.show(i); };
    return element('tr', {class: kind, 'data-event': i, onclick},
      element('td', {}, element('button', {class: 'when', title: 'show in the timeline'}, this.when(i))), ...cells);
  }
  remark(text) { return element('tr', {}, element('td'), element('td', {class: 'when', colspan: 2}, text)); }

  request(row) {
    return [row.verb && row.verb + ' ', element('b', {}, row.call.method), ' ', element('code', {}, row.request)];
  }
  result(row) {
    const {call} = row, words = OUTCOME_WORDS[row.outcome], took = call.to - call.from;
    const isSlow = !call.isStream && call.return >= 0 && row.count === 1 && took >= 1e4;
    return element('span', {class: row.isError ? 'error' : null},
      words ? words + (isSlow ? ` after ${formatDuration(took)}` : '') + (row.result ? ': ' : '') : '',
      element('code', {}, row.count > 1 ? row.repeatedResult : row.result));
  }

  faults() {
    const {faults} = this.run;
    if (!faults.length) return element('p', {id: 'faults'}, 'No fault began.');
    const lines = faults.slice(0, SHOWN.faults).map(({event, number, text, met}) => this.line(event, 'fault',
      element('td', {}, `fault ${number}: `, element('b', {}, text)),
      element('td', {}, ...(!met ? ['not triggered by a call'] :
        [`met client ${met.client}: `, ...this.request(met), element('div', {}, this.result(met))]))));
    if (faults.length > SHOWN.faults) lines.push(this.remark(`and ${counted(faults.length - SHOWN.faults, 'more fault')} in the timeline`));
    return element('table', {id: 'faults'}, ...lines);
  }

  clients() {
    const {run} = this, hasFault = run.faults.length > 0;
    const clients = run.clients.slice().sort((a, b) => b.relevance - a.relevance), more = clients.length - SHOWN.clients;
    const start = `${hasFault ? 'the first fault' : 'the first call'}, at ${formatDuration(this.story.time[run.startEvent])}`;
    return [
      element('h2', {}, hasFault ? 'What each client did next' : 'What each client did'),
      element('p', {class: 'when'}, clients.length ? `Times are relative to ${start}. Click a row to see it in the timeline.` : 'The program made no call.'),
      ...clients.slice(0, SHOWN.clients).map((client) => this.client(client)),
      more > 0 ? element('p', {class: 'when'}, `The timeline has ${counted(more, 'more client')}.`) : ''];
  }

  client(client) {
    const connections = [...client.connections];
    const about = client.number === 0 && connections.length === client.calls.length ?
      `${counted(connections.length, 'connection')} with a single request` :
      `connection${connections.length > 1 ? 's' : ''} ${listed(connections, SHOWN.connections)}`;
    const rows = client.rows.slice();
    const omitted = rows.length > SHOWN.firstRows + SHOWN.lastRows + 1 ?
      rows.splice(SHOWN.firstRows, rows.length - SHOWN.firstRows - SHOWN.lastRows) : [];
    const lines = rows.map((row) => this.row(row));
    if (omitted.length) lines.splice(SHOWN.firstRows, 0, this.omission(omitted));
    return element('section', {class: 'client', 'data-client': client.number},
      element('h3', {}, `client ${client.number} `, element('span', {class: 'when'}, about)),
      ...this.streams(client.streams), element('table', {class: 'calls'}, ...lines), this.silence(client));
  }

  row(row) {
    if (row.faults) {
      const names = listed(row.faults.map((fault) => `fault ${fault.number}: ${fault.what}`), 3);
      return this.line(row.event, 'fault', element('td', {colspan: 2}, names));
    }
    const repeats = row.count > 1 ? element('span', {class: 'count'}, `${row.count} times, until ${this.when(row.lastEvent)}`) : '';
    return this.line(row.event, 'call', element('td', {}, ...this.request(row), ' ', repeats), element('td', {}, this.result(row)));
  }

  omission(rows) {
    const total = (some) => some.reduce((sum, row) => sum + row.count, 0);
    const errors = total(rows.filter((row) => row.isError));
    return this.line(rows[0].event, 'omitted', element('td', {class: 'when', colspan: 2},
      `… ${total(rows)} calls and messages are only in the timeline, ${errors} of them with an error`));
  }

  streams(streams) {
    if (!streams.length) return [];
    const {run} = this;
    const lines = streams.slice(0, SHOWN.streams).map((call) => {
      // The latest requests show best what the stream was for at the fault.
      const before = call.requests.filter((i) => i < run.startEvent);
      const requests = [...new Set(before.map((i) => run.rowOf(i).request))].slice(-SHOWN.streamRequests);
      const end = call.return < 0 ? ['still open at the end'] :
        [`ended at ${this.when(run.arrivalOf(call.return))}${call.result ? ': ' : ''}`, this.result(run.rowOf(call.return))];
      return this.line(call.invoke, 'call', element('td', {}, ...this.request({call, verb: '', request: requests.join(' ')})), element('td', {}, ...end));
    });
    if (streams.length > SHOWN.streams) lines.push(this.remark(`and ${counted(streams.length - SHOWN.streams, 'more stream')}`));
    return [element('h4', {}, 'Streams open at the first fault'), element('table', {class: 'streams'}, ...lines),
            element('h4', {}, 'From then on')];
  }

  // A client that gives up or hangs leaves no event, so its silence needs words.
  silence({lastRequest}) {
    const {run, story} = this, isSilent = lastRequest < run.startEvent;
    const duration = formatDuration(story.end - story.time[Math.max(lastRequest, run.startEvent)]);
    return element('p', {class: isSilent ? 'silence error' : 'silence'},
      `No further call in the ${duration} from ${isSilent ? 'the first fault' : this.when(lastRequest)} to the end of the run.`);
  }
}

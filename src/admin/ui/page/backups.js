// The recoverable time, the requests in it, and the commands for a moment.
import { command, count, fill, h, note, time } from './dom.js';

const LENGTHS = { 120: '2 minutes', 600: '10 minutes', 3600: '1 hour', 21600: '6 hours', 86400: '1 day', 0: 'everything' };
const rect = (name, x, y, width, height) => h('rect', { class: name, x, y, width, height });
const plot = (name, label, attributes = {}) =>
  h('svg', { class: `plot ${name}`, viewBox: '0 0 1000 100', preserveAspectRatio: 'none', role: 'img', 'aria-label': label, ...attributes });
const axis = (from, until) => [from, until].map((when) => h('time', {}, time(when)));

// An idle cluster uploads every five minutes. A backup that is older than three of those has stopped.
const STOPPED = 15 * 60_000;
const deletionsOf = (column) => column.deletions + column.ranges;
const peak = (columns, of) => Math.max(0, ...columns.map(of));

function duration(milliseconds) {
  const [word, unit] = [['day', 86_400_000], ['hour', 3_600_000], ['minute', 60_000]].find(([, size]) => milliseconds >= 2 * size) ?? ['second', 1000];
  return count(Math.max(Math.round(milliseconds / unit), 0), word);
}

// The time after a running backup's last upload isn't lost, so it is no gap.
const horizon = ({ end, now }) => (now - end > STOPPED ? now : end);

// Draws periods and snapshots between two times. What no period covers is a gap.
function periods(data, from, until) {
  const x = (when) => (1000 * (when - from)) / Math.max(until - from, 1);
  const span = (name, start, end) => rect(name, x(start), 25, Math.max(x(end) - x(start), 1), 50);
  const sorted = data.periods.toSorted(([one], [other]) => one - other);
  let covered = data.start;
  const gaps = [...sorted, [horizon(data), 0]].map(([start, end]) => {
    const gap = start > covered && span('gap', covered, start);
    covered = Math.max(covered, end);
    return gap;
  });
  return [
    gaps,
    sorted.map(([start, end]) => span('period', start, end)),
    data.snapshots.map((taken) => rect('snapshot', Math.min(x(taken), taken <= until ? 997 : Infinity), 0, 3, 100)),
  ];
}

// Writes go up and deletions go down, each on its own scale: a few deletions would vanish among many writes.
function requests({ columns, steps }) {
  const width = 1000 / steps.count;
  const heights = (of) => {
    const most = peak(columns, of);
    return (column) => of(column) && Math.max((50 * of(column)) / most, 2);
  };
  const [up, down] = [heights((column) => column.writes), heights(deletionsOf)];
  return columns.map((column) => [
    column.ranges > 0 && rect('ranges', column.step * width, 0, 0.85 * width, 100),
    rect('writes', column.step * width, 50 - up(column), 0.85 * width, up(column)),
    rect('deletions', column.step * width, 50, 0.85 * width, down(column)),
  ]);
}

function describe({ writes, deletions, ranges }) {
  const which = deletions ? `, ${ranges.toLocaleString('en')} of them` : '';
  return `${count(writes, 'write')}, ${count(deletions + ranges, 'deletion')}${ranges ? `${which} of a prefix or range` : ''}`;
}

function moment(data, step) {
  const { from, length } = data.steps;
  const start = from + step * length;
  const column = data.columns.find((it) => it.step === step);
  const text = `${time(start)} UTC, ${length / 1000} s: ${column ? describe(column) : 'no requests'}`;
  const isRecoverable = data.periods.some(([first, last]) => first < start + length && start <= last);
  // Until the next request, the state stays the same.
  const commands = isRecoverable && data.columns.find((it) => it.step >= step)?.commands;
  const without = isRecoverable ? 'No request follows in this chart. Choose an earlier moment.' : 'This time is in a gap, and can\'t be recovered.';
  return [text, commands ? [
    command('See what has changed since just before it:', commands.diff),
    command(`Bring deleted keys back, and keep later writes. It shows its plan and asks${data.isEtcd ? '' : '. Add --endpoints, as for etcdctl'}:`, commands.undo),
    command('Or go back with everything, and lose later writes:', commands.restore),
  ] : note(without)];
}

export function backups(poll, path) {
  // The chosen time, and the end of the chart in seconds. With 0, the chart follows the backup.
  let [data, chosen, until] = [null, null, 0];
  // The length of the chart in seconds, or 0 for all of the backup.
  let seconds = 3600;
  const [summary, wholeAxis, chartAxis, result] = [h('div', {}), h('div', { class: 'axis' }), h('div', { class: 'axis' }), h('div', {})];
  const [scale, progress, status] = [h('div', { class: 'scale' }), h('output', {}), h('h3', {})];
  const choose = (step) => { chosen = data.steps.from + step * data.steps.length; draw(); };
  const share = ({ clientX, currentTarget }) => {
    const { left, width } = currentTarget.getBoundingClientRect();
    return Math.min((clientX - left) / width, 0.9999);
  };
  const center = (when) => {
    until = when !== null && seconds ? Math.round(when / 1000 + seconds / 2) : 0;
    if (until * 1000 >= data.end) until = 0;
    ask();
  };
  const whole = plot('periods', 'Recoverable time', { onclick: (event) => center(data.start + share(event) * (horizon(data) - data.start)) });
  const chart = plot('requests', 'Writes and deletions over time', { onclick: (event) => choose(Math.floor(share(event) * data.steps.count)) });
  const below = plot('periods', 'Recoverable time of the chart');
  const slider = h('input', { type: 'range', min: 0, value: 0, 'aria-label': 'Moment', oninput: () => choose(slider.valueAsNumber) });
  const length = h('select', { onchange: () => { seconds = Number(length.value); center(chosen); } },
    Object.entries(LENGTHS).sort(([one], [other]) => (+one || Infinity) - (+other || Infinity))
      .map(([value, text]) => h('option', { value }, text)));
  const button = (text, onclick) => h('button', { type: 'button', onclick }, text);
  const shift = (lengths) => () => center(data.steps.from + (lengths + 0.5) * data.steps.count * data.steps.length);
  const largest = button('Most deletions', () => {
    const { step } = data.columns.reduce((best, it) => ((it.ranges - best.ranges || it.deletions - best.deletions) > 0 ? it : best));
    // One mistake can take several steps.
    const deletes = (at) => data.columns.some((it) => it.step === at && it.deletions * 4 > data.columns.find((top) => top.step === step).deletions);
    choose(deletes(step - 1) ? step - 1 : step);
  });
  const legend = (items) => h('div', { class: 'legend' }, Object.entries(items).map(([name, text]) => h('span', { class: name }, text)));
  const [earlier, later] = [button('Earlier', shift(-1)), button('Later', shift(1))];
  const row = (label, ...drawn) => [h('div', { class: 'label' }, label), h('div', {}, drawn)];
  const overview = h('div', { class: 'chart' }, row('Overview', whole, wholeAxis));
  const content = h('div', { hidden: '' },
    overview,
    h('form', {}, h('label', {}, 'Show', length), earlier, later, largest, progress),
    h('div', { class: 'chart' }, scale, chart, row('Recoverable', below), row('Moment', slider, chartAxis)),
    legend({ writes: 'writes', deletions: 'deletions', ranges: 'a prefix or range is deleted, with any number of keys', period: 'recoverable', gap: 'gap', snapshot: 'snapshot' }),
    status, result);

  function draw() {
    content.hidden = Boolean(data.none);
    if (data.none) return fill(summary, h('p', {}, data.none));
    const { from, length: step, count: steps } = data.steps;
    const [end, at] = [from + step * steps, chosen === null ? -1 : Math.floor((chosen - from) / step)];
    const [last, age] = [horizon(data), duration(data.now - data.end)];
    fill(summary, h('p', {}, `${data.store} reaches ${time(data.end)} UTC, ${age} ago. `, data.verified ? `Last verified ${time(data.verified)}.` : 'It was never verified.'),
      [last > data.end && `Nothing was uploaded for ${age}. If the cluster runs, its later writes can't be recovered.`, ...data.warnings]
        .map((warning) => warning && h('p', { class: 'insight' }, warning)));
    const isAll = (value) => !value || value * 1000 >= data.end - data.start;
    for (const option of length.options) option.disabled = option.value !== '0' && isAll(Number(option.value));
    length.value = isAll(seconds) ? 0 : seconds;
    [earlier.disabled, later.disabled] = [from <= data.start, end > data.end];
    overview.hidden = earlier.disabled && later.disabled && last === data.end;
    const x = (when) => (1000 * (when - data.start)) / Math.max(last - data.start, 1);
    fill(whole, periods(data, data.start, last), rect('chosen', x(from), 0, x(end) - x(from), 100));
    fill(wholeAxis, axis(data.start, last));
    fill(chart, rect('chosen', (1000 * at) / steps, 0, 1000 / steps, 100), requests(data));
    // All requests of the last bar are in the backup.
    const rounded = data.periods.map(([first, final]) => [first, final === data.end ? Math.max(final, end) : final]);
    fill(below, periods({ ...data, periods: rounded }, from, end));
    fill(chartAxis, axis(from, end));
    const [writes, deletions] = [peak(data.columns, (column) => column.writes), peak(data.columns, deletionsOf)];
    fill(scale, [count(writes, 'write'), '0', count(deletions, 'deletion')].map((text) => h('span', {}, text)));
    fill(progress, data.uncounted ? `Still reading ${count(data.uncounted, 'part')} of the WAL` : `Each bar is ${count(step / 1000, 'second')}`);
    largest.disabled = deletions === 0;
    const isChosen = at >= 0 && at < steps;
    const [text, commands] = isChosen ? moment(data, at) : ['Choose a moment, in the chart or with the slider', []];
    Object.assign(slider, { max: steps - 1, value: isChosen ? at : steps - 1, ariaValueText: text });
    fill(status, text);
    return fill(result, commands);
  }
  const section = h('section', {}, summary, content);
  const ask = poll(section, () => `${path}/${until}/${seconds}`, (answer) => { data = answer; draw(); return answer.uncounted ? 100 : undefined; }, 10_000);
  return section;
}

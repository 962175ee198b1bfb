// The console: the tabs for application teams. It uses the helpers of dashboard.html, such as el, show, table and ask.
//
// The URL's fragment is the whole state: #TAB?PARAMETERS. Navigation aborts the requests of the current view and runs
// the next one. The parameter open=STREAM/OFFSET shows a message beside any view, without reloading that view.
// User data reaches the page only through el, as text nodes and encoded URL parameters.

/**
 * @typedef {{offset: number, time: string, subject: string, headers: ?string[][], body: ?string, size: number}} Message
 * @typedef {{messages: Message[], first: number, last: number, next: number, previous?: number}} MessagePage
 * @typedef {Object<string, string>} Params
 * @typedef {Object} View
 * @property {Params} params
 * @property {AbortSignal} signal aborted by navigation and by the Stop button
 * @property {function(string, Object=): Promise<*>} read requests an API path with parameters
 * @property {function(...*): void} head shows the title and the forms
 * @property {function(...*): void} status shows the line above the results
 * @property {function(...*): void} body shows the results
 */

const pageRows = 50, maxFollowed = 200, maxListed = 1000, maxRevisions = 2000;
const refreshInterval = 3000, catalogMaxAge = 10000, requestTimeout = 30000, membersTimeout = 3000, historyStep = 10000; // in milliseconds
const behindSeconds = 30; // a group whose oldest unprocessed message is older is shown as falling behind

let words = consoleText[language];
let catalog, catalogTime = 0;
/** @type {{tab: string, params: Params}} */
let route = {tab: "", params: {}};

// ---- requests ----

/** reader returns a View's read function. */
const reader = signal => (path, params = {}) => get(path + queryString(params), AbortSignal.any([signal, AbortSignal.timeout(requestTimeout)]));

/** sleep rejects as soon as signal is aborted. */
const sleep = (milliseconds, signal) => new Promise((resolve, reject) => {
  signal.throwIfAborted();
  const abort = () => reject(signal.reason);
  signal.addEventListener("abort", abort, {once: true});
  setTimeout(() => { signal.removeEventListener("abort", abort); resolve() }, milliseconds);
});

/**
 * poll repeats work until the view ends or a request is refused. After other errors it keeps the last results and retries.
 * @param {View} view
 * @param {function(): Promise<void>} work
 */
async function poll(view, work, interval = refreshInterval) {
  for (let first = true; ; first = false) {
    const began = Date.now();
    let pause = interval;
    try {
      if (first || !document.hidden) await work();
    } catch (error) {
      if (view.signal.aborted || [400, 401, 403].includes(error.status)) throw error;
      view.status(failure(error));
      pause = refreshInterval;
    }
    // Poll a busy node less often. A request that follows a log is slow by design.
    await sleep(interval < refreshInterval ? pause : Math.max(pause, 2 * (Date.now() - began)), view.signal);
  }
}

async function loadCatalog(read, maxAge = catalogMaxAge) {
  if (catalog && Date.now() - catalogTime < maxAge) return;
  const fetched = await read("catalog");
  catalog = {...fetched, logs: (fetched.logs || []).map(l => ({...l, streams: l.streams || []})), buckets: fetched.buckets || [], publish: fetched.publish || []};
  catalogTime = Date.now();
}
const regionNames = () => catalog.regions.map(r => r.name);

/**
 * readPage returns a page of a log.
 * @returns {Promise<MessagePage>}
 */
async function readPage(read, query) {
  const page = await read("messages", query);
  return {...page, messages: page.messages || []};
}

/**
 * readMessage returns the message at an offset, or undefined.
 * @returns {Promise<Message|undefined>}
 */
const readMessage = async (read, stream, offset, region) => (await readPage(read, {stream, from: offset, limit: 1, region})).messages.find(m => m.offset === offset);

/**
 * scan collects up to limit messages. The node scans for about a second per request, so a filter may need many requests.
 * It scans forwards if the query has from or since, and otherwise backwards, with the newest message first.
 * @param {View} view
 * @param {function(Message[]): void} [onProgress]
 * @returns {Promise<{messages: Message[], firstPage: MessagePage, lastPage: MessagePage, forwards: boolean}>}
 */
async function scan(view, {from, since, before, ...query}, limit, onProgress) {
  const forwards = !!(from || since), messages = [];
  let position = from ? {from} : since ? {since} : {before}, firstPage;
  for (; ;) {
    const page = await readPage(view.read, {...query, ...position, limit: Math.min(limit - messages.length, 200)});
    firstPage ||= page;
    messages.push(...forwards ? page.messages : page.messages.toReversed());
    if (messages.length >= limit || (forwards ? page.next > page.last : !page.previous)) return {messages, firstPage, lastPage: page, forwards};
    position = forwards ? {from: page.next} : {before: page.previous};
    const scanned = forwards ? page.next - (firstPage.previous || page.first) : (before || firstPage.last + 1) - page.previous;
    view.status(words.searching(count(scanned)), " ", stopButton());
    onProgress?.(messages);
  }
}

// ---- elements ----

const address = (tab, params = {}) => "#" + tab + queryString(params);
/** here returns the current address with some parameters changed. */
const here = changes => address(route.tab, {...route.params, ...changes});
const link = (href, ...inside) => el("a", {href, "data-key": href}, inside);
/** data isolates user data, so that its bidirectional control characters cannot reorder the surrounding text. */
const data = text => el("span", {class: "data"}, text ?? "");
const timeCell = time => el("span", {class: "nowrap"}, utc(time));
const remark = (...inside) => el("p", {class: "soft small"}, inside);
const failure = error => el("span", {class: "bad", role: "alert"}, said(error.message));
const stopButton = () => el("button", {"data-key": "stop", onclick: () => running.abort()}, words.stop);
const title = (text, ...actions) => el("div", {class: "row"}, el("h1", {}, text), el("div", {class: "actions"}, actions));
const facts = pairs => el("dl", {}, pairs.map(([name, value]) => [el("dt", {}, data(name)), el("dd", {}, value)]));
const header = (message, name) => message.headers?.find(h => h[0] === name)?.[1];
/** optional marks the title of a column that is hidden while a message is open. */
const optional = text => Object.assign(el("span", {class: "optional"}, text), {toString: () => text});
/** displaySubject removes the prefix under which a delayed message is stored. */
const displaySubject = subject => el("span", {class: "data subject"}, subject.replace(/^geomq\.later\.[^.]+\.message\./, ""));

/** openLink opens the message at a position, STREAM/OFFSET, beside the list. */
const openLink = (position, text = position) => el("a", {href: here({open: position}), "data-key": "open " + position, "data-open": position, "aria-current": route.params.open === position && "true"}, text);

/** @param {Message} message */
function excerpt(message) {
  const body = decodeBody(message.body?.slice(0, 200), message.size), removed = words.deleted[header(message, "KV-Operation")];
  return el("span", {class: "excerpt data"}, removed ? tag("none", removed) : body.text ?? hex(body.data.subarray(0, 32)));
}

const textField = (label, name, value, more) => el("label", {}, label, el("input", {name, value, "data-key": "field " + name, autocomplete: "off", autocapitalize: "off", spellcheck: "false", ...more}));

/**
 * choice returns a select element that submits its form when it changes.
 * @param {Array<string|number|string[]>} options values, or pairs of a value and its text
 */
const choice = (label, name, value, options, submits = true) => el("label", {}, label,
  el("select", {name, "data-key": "field " + name, onchange: e => submits && e.target.form.requestSubmit()},
    options.map(o => Array.isArray(o) ? o : [o, o]).map(([option, text]) => el("option", {value: String(option), selected: String(option) === String(value)}, text))));

/**
 * form returns a form that navigates within the current tab.
 * @param {function(Params): Object} toParams converts the fields' values to the parameters of the address
 */
function form(toParams, submit, ...fields) {
  const onsubmit = event => {
    event.preventDefault();
    const next = address(route.tab, toParams(Object.fromEntries([...new FormData(event.target)].map(([name, value]) => [name, value.trim()]))));
    if (next === location.hash) reload(); else location.hash = next;
  };
  return el("form", {onsubmit}, fields, submit && el("button", {"data-key": "submit " + submit}, submit));
}
const nameFilter = (params, ...fields) => form(values => values, words.show, fields, textField(words.nameFilter, "name", params.name));
const matches = (params, ...names) => names.some(name => (name || "").toLowerCase().includes((params.name || "").toLowerCase()));

/** pagedTable shows the page of items that the address selects. toRow returns the cells of an item. */
function pagedTable(titles, items, toRow) {
  const pages = Math.ceil(items.length / pageRows), page = Math.max(1, Math.min(parseInt(route.params.page) || 1, pages));
  const first = (page - 1) * pageRows, rows = items.slice(first, first + pageRows);
  return [table(titles, rows.map(toRow)), pages > 1 && pager(
    page > 1 && [words.previous, {page: page - 1}], page < pages && [words.next, {page: page + 1}], words.range(count(first + 1), count(first + rows.length), count(items.length)))];
}
/** pager takes texts, and pairs of a link's text and the parameters that it changes. */
const pager = (...items) => el("div", {class: "actions pager"}, items.filter(Boolean).map(item =>
  Array.isArray(item) ? el("a", {href: here({...item[1], open: ""}), "data-key": item[0]}, item[0]) : el("span", {class: "soft small"}, item)));

// ---- operations, in the form that ask expects ----

Object.assign(orders, {
  publish(topic, given = {region: catalog.region, subject: topic.replace(/[*>]/g, "test"), body: '{"test": true}', headers: ""}) {
    const lines = given.headers.split("\n").filter(line => line.trim());
    const headers = Object.fromEntries(lines.map(line => { const [name, ...value] = line.split(":"); return [name.trim(), value.join(":").trim()] }));
    const options = ["--region", given.region, ...Object.entries(headers).flatMap(pair => ["--header", pair.join(":")])];
    return {
      path: "message/publish", body: {...given, headers}, title: words.publish, more: words.publishMore,
      command: (given.body === "-" ? "printf %s - | " : "") + commandLine("pub", [given.subject, given.body], options), // "-" means stdin
      invalid: lines.some(line => !/^\s*[^\s:]+\s*:/.test(line)) && words.badHeader,
      given, fields: {region: {options: regionNames()}, subject: {required: true}, body: {rows: 3}, headers: {rows: 2}}, again: given => orders.publish(topic, given),
    };
  },
  reset(name, given = {time: new Date(Date.now() - 3600e3).toISOString().slice(0, 19)}) {
    const time = parseTime(given.time);
    return {
      path: "group/reset", body: {name, time}, title: words.reset(name), more: words.resetMore, command: commandLine("group reset", [name], ["--to", time]), type: name,
      given, fields: {time: {type: "datetime-local", step: 1, max: "9999-12-31T23:59:59", required: true}}, again: given => orders.reset(name, given),
    };
  },
  retry: (name, regions) => ({path: "group/retry-dead", body: {name}, regions, title: words.retry(name), more: words.retryMore, command: commandLine("group dead-letters retry", [name])}),
  drop: (name, log, offset) => ({path: "group/drop-dead", body: {name, log, offset}, title: words.drop(`${log}/${offset}`), more: words.dropMore, command: commandLine("group dead-letters drop", [name, `${log}/${offset}`])}),
  recall: (log, offset) => ({path: "later/drop", body: {log, offset}, title: words.recall(`${log}/${offset}`), more: words.recallMore, command: commandLine("delayed drop", [`${log}/${offset}`])}),
});

// ---- messages ----

/** defaultStream returns the stream of a log that best matches an origin and a queue. */
function defaultStream(log, origin = catalog.region, queue) {
  const local = log.streams.filter(s => s.origin === origin);
  return (local.find(s => String(s.queue) === queue) || local[0] || log.streams[0])?.stream;
}

/** @param {View} view */
async function messagesView(view) {
  const {params} = view, readable = catalog.logs.filter(l => l.streams.length);
  const stream = params.stream || readable[0] && defaultStream(readable.find(l => l.name === params.log) || readable[0]);
  if (!stream) { view.head(title(words.tabs.messages)); return view.status(words.noLogs) }
  // A stream that is not in the catalog is still requested, so that the node explains the refusal.
  const log = readable.find(l => l.streams.some(s => s.stream === stream)) || {name: stream.split("@")[0], streams: [{stream, origin: originOf(stream) || "", queue: -1}]};
  const topic = log.topics?.find(topic => catalog.publish.includes(topic)) || catalog.publish[0];
  view.head(title(words.tabs.messages, topic && button("publish", topic)), browseForm(params, readable.some(l => l.name === log.name) ? readable : [...readable, log], log, stream), findForm(params, stream));
  if (params.id) return findById(view, log);
  const query = {stream, region: params.region, subject: params.subject}, start = params.start || "";
  const from = /^\d+$/.test(start) ? Math.max(1, +start) : "", since = parseTime(start);
  if (start && !from && !since) throw Error(words.badStart);
  const toTable = messages => table([words.offset, words.time, words.subject, optional(words.body), [words.size]],
    messages.map(m => [openLink(`${stream}/${m.offset}`, m.offset), timeCell(m.time), displaySubject(m.subject), excerpt(m), bytes(m.size)]));
  if (params.follow) return follow(view, query, toTable);
  const {firstPage: {first, last}} = await browse(view, {...query, from, since, before: params.before}, toTable);
  view.status(el("span", {class: "soft"}, last >= first && last > 0 && words.extent(stream, count(first), count(last))),
    el("a", {href: here({follow: 1, start: "", before: "", open: ""}), "data-key": "stop"}, words.follow));
}

function browseForm(params, logs, log, stream) {
  const current = log.streams.find(s => s.stream === stream), queues = log.streams.filter(s => s.origin === current.origin && s.queue >= 0);
  const toParams = values => {
    const selected = defaultStream(logs.find(l => l.name === values.log), values.origin, values.queue), sameLog = values.log === log.name;
    const keepStart = selected === stream || !/^\d+$/.test(values.start); // an offset has no meaning in another stream
    return {stream: selected, region: values.region !== catalog.region && values.region, subject: sameLog && values.subject, start: keepStart && values.start};
  };
  return form(toParams, words.show,
    choice(words.log, "log", log.name, logs.map(l => l.name)),
    choice(words.origin, "origin", current.origin, unique(log.streams.map(s => s.origin))),
    queues.length > 0 && choice(words.queue, "queue", current.queue, queues.map(s => s.queue)),
    choice(words.readIn, "region", params.region || catalog.region, regionNames()),
    textField(words.start, "start", params.start, {placeholder: words.startHint}),
    textField(words.subject, "subject", params.subject, {placeholder: log.topics?.[0]}));
}

const findForm = (params, stream) => form(values => ({stream, region: params.region, ...values}), words.find,
  textField(words.id, "id", params.id, {required: true, placeholder: "Nats-Msg-Id"}),
  choice(words.within, "hours", params.hours || 1, Object.entries(words.periods), false));

/**
 * browse shows a page of messages, with links to the adjacent pages.
 * @param {View} view
 */
async function browse(view, query, toTable) {
  const result = await scan(view, query, pageRows, messages => messages.length && view.body(toTable(messages)));
  const {messages, firstPage, lastPage, forwards} = result;
  const older = forwards ? firstPage.previous : lastPage.previous, newer = forwards ? lastPage.next : +query.before;
  view.body(toTable(messages), pager(
    older && [words.older, {before: older, start: ""}],
    newer <= lastPage.last && [words.newer, {start: newer, before: ""}],
    (forwards || query.before) && [words.newest, {start: "", before: ""}]));
  return result;
}

/**
 * follow shows the newest messages as they arrive. Without a filter, it skips ahead if the log grows faster than it reads.
 * @param {View} view
 */
async function follow(view, query, toTable) {
  let messages = [], from, skipped = 0;
  await poll(view, async () => {
    const page = await readPage(view.read, from ? {...query, from, wait: "10s", limit: maxFollowed} : query);
    messages = [...page.messages.toReversed(), ...messages].slice(0, maxFollowed);
    from = from ? page.next : page.last + 1;
    const excess = page.last + 1 - from - maxFollowed;
    if (excess > 0 && !query.subject) { skipped += excess; from += excess }
    view.status(el("span", {}, tag("good", words.following), " ", skipped > 0 && words.skipped(count(skipped))), stopButton());
    view.body(toTable(messages));
  }, 300);
}

/**
 * findById searches all streams of a log, of its delayed messages and of its dead letters, and opens the first match.
 * @param {View} view
 */
async function findById(view, log) {
  const {id, region, hours} = view.params, found = [], problems = [];
  const since = hours !== "all" && new Date(Date.now() - (parseInt(hours) || 1) * 3600e3).toISOString();
  const related = catalog.logs.filter(l => [log.name + "-LATER", log.name + "-DLQ"].includes(l.name));
  const showFound = () => view.body(problems, found.length > 0 && table([words.message, words.time, words.subject],
    found.map(e => [openLink(`${e.log}/${e.offset}`), timeCell(e.time), displaySubject(e.subject)])));
  let scanned = 0;
  for (const {stream} of [log, ...related].flatMap(l => l.streams)) {
    try {
      for (let range = {since}; range && found.length < maxFollowed;) {
        view.status(words.searching(count(scanned)), " ", stopButton());
        const page = await view.read("trace", {stream, id, region, ...range});
        found.push(...page.entries.slice(0, maxFollowed - found.length));
        scanned += page.read;
        range = page.rest;
        showFound();
      }
    } catch (error) {
      if (view.signal.aborted || error.status === 403) throw error;
      problems.push(el("p", {class: "warn"}, words.notSearched(stream), said(error.message)));
    }
  }
  showFound();
  view.status(found.length ? words.found(count(found.length), count(scanned)) : words.notFound(count(scanned)));
  if (found.length && !route.params.open) location.replace(here({open: `${found[0].log}/${found[0].offset}`}));
}

/**
 * showMessage fills the pane of the open message: its content, the regions that store it, and its state in each group.
 * @param {HTMLElement} pane
 * @param {string} position STREAM/OFFSET
 * @param {AbortSignal} signal
 */
async function showMessage(pane, position, signal) {
  const read = reader(signal), cut = position.lastIndexOf("/"), stream = position.slice(0, cut), offset = +position.slice(cut + 1), {region, id} = route.params;
  const content = el("div", {}, remark(t.loading)), trace = el("div"), body = el("div");
  pane.replaceChildren(el("div", {class: "row"}, el("h2", {}, data(position)), el("a", {href: here({open: ""}), "data-key": "close"}, t.close)), content);
  try {
    const [message] = await Promise.all([readMessage(read, stream, offset, region), loadCatalog(read)]);
    if (!message) return show(content, remark(words.noMessage));
    const showBody = base64 => {
      const {format, data, text} = decodeBody(base64, message.size);
      const loadWhole = () => read(`entries/${encodeURIComponent(stream)}/${offset}`, {region}).then(entry => showBody(entry.body), error => body.append(failure(error)));
      show(body, el("h2", {}, words.body, " ", tag("none", `${words.formats[format]}, ${bytes(message.size)}`)),
        data.length > 0 && el("code", {class: format, tabindex: 0}, format === "hex" ? hexDump(data) : format === "json" ? indentJSON(text) : text),
        data.length < message.size && remark(words.truncated(bytes(data.length)), " ", el("button", {onclick: loadWhole}, words.whole)));
    };
    showBody(message.body);
    content.replaceChildren(facts([[words.subject, data(message.subject)], [words.time, new Date(message.time).toISOString().replace("T", " ").slice(0, -1)]]), trace, body);
    if (message.headers?.length) content.append(el("h2", {}, words.headers), facts(message.headers.map(([name, value]) => [name, data(value)])));
    await showTrace(trace, read, {stream, offset, region, id: header(message, "Nats-Msg-Id") || id});
  } catch (error) {
    if (!signal.aborted) show(content, failure(error));
  }
}

/** showTrace shows each response as it arrives, so that an unreachable region does not delay the others. */
function showTrace(place, read, {stream, offset, region, id}) {
  const stored = el("div", {class: "actions"}), states = el("div", {}, remark(id ? t.loading : words.noId));
  place.append(el("h2", {}, words.regions), stored, el("h2", {}, words.tabs.groups), states);
  const requests = regionNames().map(async name => {
    const cell = stored.appendChild(el("span")), report = (level, text) => show(cell, tag(level, name + t.colon + text));
    report("none", "…");
    try {
      if (await readMessage(read, stream, offset, name)) report("good", words.stored); else report("warn", words.absent);
    } catch (error) {
      if (error.status === 404) report("none", words.noReplica); else report("bad", t.unknown);
      cell.title = error.message;
    }
  });
  const stateTag = state => tag({done: "good", open: "warn", dead: "bad"}[state] || "none", words.traced[state] || state);
  const stateRow = g => [g.name, [stateTag(g.dead_lettered ? "dead" : g.state), " ", el("span", {class: "soft small"}, words.inRegion(g.region))]];
  if (id) requests.push(read("trace", {stream, id, region, first: offset, last: offset}).then(
    ({entries: [entry]}) => show(states, entry?.groups.length ? facts(entry.groups.map(stateRow)) : remark(t.nothing)), error => show(states, failure(error))));
  return Promise.all(requests);
}

// ---- groups ----

/** progressCells returns the backlog, the age of the oldest unprocessed message, the members and the state of parts. */
function progressCells(parts) {
  const backlog = sum(parts, p => p.left), age = Math.max(0, ...parts.map(p => p.lag_seconds || 0)), members = unique(parts.flatMap(p => p.members || []));
  const uncertain = parts.some(p => p.left_unknown);
  const state = parts.some(p => p.stuck || p.problem) ? tag("bad", words.stuck)
    : age > behindSeconds || backlog && !members.length ? tag("warn", words.behind)
    : uncertain ? tag("none", t.unknown) : tag("good", backlog ? words.working : words.current);
  return [uncertain ? words.atLeast(count(backlog)) : count(backlog), age ? seconds(age) : "–", members.join(", ") || el("span", {class: "soft"}, t.idle), state];
}
const progressTitles = () => [[t.columns.left], [words.oldest], t.columns.members, t.columns.state];

/** backlogChart draws value(point) for the points of a group's history, from zero to the peak. */
function backlogChart(points, value, height, width) {
  const start = Date.parse(points[0].time), span = Date.parse(points.at(-1).time) - start || 1, peak = Math.max(1, ...points.map(value));
  const line = "M" + points.map(p => `${((Date.parse(p.time) - start) / span * 1000).toFixed(1)} ${(height - 2 - value(p) / peak * (height - 6)).toFixed(1)}`).join("L");
  return svg("svg", {class: "good", viewBox: `0 0 1000 ${height}`, preserveAspectRatio: "none", style: `height:${height}px;width:${width}`, role: "img", "aria-label": words.history},
    svg("path", {d: `${line}V${height}H0Z`, fill: "currentColor", opacity: .14}),
    svg("path", {d: line, fill: "none", stroke: "currentColor", "stroke-width": 2, "vector-effect": "non-scaling-stroke"}));
}

/** @param {View} view */
function groupsView(view) {
  if (view.params.group) return groupView(view, view.params.group);
  view.head(title(words.tabs.groups), nameFilter(view.params));
  return poll(view, async () => {
    const groups = (await view.read("groups")).groups.filter(g => matches(view.params, g.name));
    view.status();
    view.body(pagedTable([words.group, t.columns.topic, ...progressTitles()], groups, g => [link(address("groups", {group: g.name}), data(g.name)), data(g.topic), ...progressCells(g.parts || [])]));
  });
}

/** membersOf asks every node for its members of a group, and returns their table. A RocketMQ client connects to every region. */
async function membersOf(view, name) {
  const nodes = catalog.regions.flatMap(r => r.nodes.map(node => ({region: r.name, node})));
  const read = reader(AbortSignal.any([view.signal, AbortSignal.timeout(membersTimeout)]));
  const results = await Promise.allSettled(nodes.map(where => read(`groups/${encodeURIComponent(name)}/members`, where)));
  const members = results.flatMap((result, i) => (result.value?.members || []).map(m => ({...m, node: nodes[i].node})));
  const failed = nodes.filter((_, i) => results[i].status === "rejected").map(where => where.node);
  const rows = members.slice(0, maxListed).map(m =>
    [data(m.name || "–"), m.protocol, data(m.node), data(m.address), data(m.user || "–"), data(m.library), timeCell(m.since)]);
  return [el("h2", {}, words.members),
    rows.length ? table([words.client, words.protocol, words.node, words.address, words.user, words.library, words.since], rows) : remark(words.noMembers),
    members.length > rows.length && remark(t.first(count(rows.length))),
    failed.length > 0 && el("p", {class: "warn small"}, words.membersUnknown(failed.join(", ")))];
}

/** @param {View} view */
function groupView(view, name) {
  view.head(title([words.group, " ", data(name)], link(address("dead", {group: name}), words.tabs.dead), button("reset", name)));
  return poll(view, async () => {
    const group = (await view.read("groups")).groups.find(g => g.name === name);
    if (!group) { view.body(); return view.status(words.noGroup(name)) }
    const points = (await view.read(`groups/${encodeURIComponent(name)}/history`)).points || [], parts = group.parts || [], drawable = points.length > 0;
    if (drawable) { // end the chart with the current backlog, which is up to one step newer than the history
      const left = {};
      for (const p of parts) left[p.log] = (left[p.log] || 0) + p.left;
      points.push({time: new Date(Date.parse(points.at(-1).time) + historyStep).toISOString(), left});
    }
    const members = await membersOf(view, name);
    const total = point => sum(Object.values(point.left || {}), n => n), cells = progressCells(parts);
    const problems = parts.flatMap(p => [p.stuck, p.problem, p.left_unknown, p.expired && words.expired(count(p.expired))].filter(Boolean)
      .map(text => el("p", {class: "warn small"}, !text.includes(p.log) && p.log + t.colon, text)));
    view.status();
    view.body(el("div", {class: "row"}, el("div", {}, el("span", {class: "big"}, cells[0]), " ", el("span", {class: "soft"}, t.columns.left, " · ", data(group.topic))), cells.at(-1)),
      drawable ? [backlogChart(points, total, 110, "100%"), el("div", {class: "row soft small"},
        el("span", {}, words.ago(seconds((Date.parse(points.at(-1).time) - Date.parse(points[0].time)) / 1000))), el("span", {}, words.peak(count(Math.max(...points.map(total))))), el("span", {}, t.now))] : remark(words.noHistory),
      problems, pagedTable([words.log, words.assigned, words.history, [words.committed], ...progressTitles()], parts, p => [
        link(address("messages", {stream: p.log, start: p.left > 0 && p.floor + 1}), p.log), p.region,
        drawable && backlogChart(points, point => point.left?.[p.log] || 0, 26, "130px"), count(p.floor), ...progressCells([p])]), members);
  });
}

// ---- dead letters and delayed messages ----

/** mayRead reports whether the user may read a stream. A team that reads a log may lack the right to its DLQ and LATER logs. */
const mayRead = stream => !teamOnly() || catalog.logs.some(l => l.streams.some(s => s.stream === stream));

/** @param {View} view */
async function deadLettersView(view) {
  const names = (await view.read("groups")).groups.map(g => g.name), name = view.params.group || names[0];
  view.head(title(words.tabs.dead), name && form(values => values, null, choice(words.group, "group", name, unique([...names, name]))));
  if (!name) return view.status(words.noGroups);
  await poll(view, async () => {
    const letters = (await view.read(`groups/${encodeURIComponent(name)}/dead-letters`, {limit: maxListed})).dead_letters.toReversed(), partial = letters.length >= maxListed;
    // Each region retries the dead letters in its own log.
    const regions = partial ? regionNames() : unique(letters.map(l => originOf(l.log))).sort();
    view.status(letters.length > 0 && [el("span", {class: "soft"}, partial ? words.newestOnly(count(maxListed)) : t.messages(count(letters.length))), button("retry", name, regions)]);
    view.body(pagedTable([words.letter, optional(words.time), optional(words.subject), t.reason, [words.deliveries], optional(words.original), ""], letters, l => [
      openLink(mayRead(l.log) ? `${l.log}/${l.offset}` : l.from, `${l.log}/${l.offset}`),
      el("span", {class: "optional"}, timeCell(l.time)), el("span", {class: "optional"}, displaySubject(l.subject)), l.reason ? data(l.reason) : el("span", {class: "soft"}, words.exhausted),
      count(l.deliveries), el("span", {class: "optional nowrap"}, openLink(l.from)), button("drop", name, l.log, l.offset)]));
  });
}

/** @param {View} view */
function delayedView(view) {
  const {log} = view.params;
  view.head(title(words.tabs.delayed), form(values => values, null, choice(words.log, "log", log, [["", words.allLogs], ...catalog.logs.map(l => l.name).filter(name => !/-(DLQ|LATER)$/.test(name))])));
  return poll(view, async () => {
    const {waiting, messages, missing} = await view.read("later", {log, limit: maxListed});
    view.status(el("span", {class: "soft"}, words.pending(count(waiting)), " ", waiting > messages.length && t.first(count(messages.length)), " ", missing && tag("bad", words.unlisted(missing.join(", ")))));
    view.body(pagedTable([words.message, words.due, words.subject, optional(words.id), t.columns.state, ""], messages, m => [
      mayRead(m.log) ? openLink(`${m.log}/${m.offset}`) : `${m.log}/${m.offset}`, timeCell(m.due), displaySubject(m.subject), el("span", {class: "optional"}, data(m.id)),
      m.producer ? data(words.uncommitted(m.producer, m.asked || 0)) : words.scheduled, button("recall", m.log, m.offset)]));
  });
}

// ---- logs, buckets and clients ----

function retention(log) {
  const age = log.max_age_seconds;
  return [age && (age >= 2 * 86400 && age % 86400 === 0 ? words.days(age / 86400) : seconds(age)), log.max_bytes && bytes(log.max_bytes), log.max_entries && t.messages(count(log.max_entries))].filter(Boolean).join(", ") || words.unlimited;
}

/** @param {View} view */
function logsView(view) {
  const {params} = view;
  view.head(params.log ? title([words.log, " ", data(params.log)]) : [title(words.tabs.logs), nameFilter(params)]);
  let previous; // the last offset of each stream at the previous poll
  return poll(view, async () => {
    await loadCatalog(view.read, 0);
    const growth = s => s.last - previous.last.get(s.stream); // NaN for a new stream
    const rate = streams => previous && streams.every(s => growth(s) >= 0) ? (sum(streams, growth) * 1000 / (catalogTime - previous.time)).toLocaleString("en", {maximumFractionDigits: 1}) : "…";
    const totals = streams => [count(sum(streams, s => s.entries)), bytes(sum(streams, s => s.bytes)), rate(streams)], totalTitles = [[t.columns.messages], [words.size], [words.rate]];
    const log = catalog.logs.find(l => l.name === params.log), topics = l => data((l.topics || []).join(", "));
    view.status(log && el("span", {class: "soft"}, words.topics, t.colon, topics(log), " · ", words.retention, t.colon, retention(log)));
    view.body(params.log
      ? pagedTable([words.log, words.origin, words.offsets, ...totalTitles], log?.streams || [], s => [link(address("messages", {stream: s.stream}), s.stream), s.origin, s.entries ? `${count(s.first)} – ${count(s.last)}` : "–", ...totals([s])])
      : pagedTable([words.log, words.topics, words.retention, ...totalTitles], catalog.logs.filter(l => matches(params, l.name)), l => [link(address("logs", {log: l.name}), l.name), topics(l), retention(l), ...totals(l.streams)]));
    previous = {time: catalogTime, last: new Map(catalog.logs.flatMap(l => l.streams).map(s => [s.stream, s.last]))};
  });
}

/** @param {View} view */
async function bucketsView(view) {
  const {params} = view, bucket = catalog.buckets.find(b => b.name === params.bucket);
  if (!bucket) {
    view.head(title(words.tabs.buckets), nameFilter(params));
    view.status();
    return view.body(pagedTable([words.bucket, words.home, [words.kept]], catalog.buckets.filter(b => matches(params, b.name)), b => [link(address("buckets", {bucket: b.name}), data(b.name)), b.home, count(b.history)]));
  }
  const {stream, subject_prefix: prefix} = bucket, query = {stream, subject: prefix + (params.key || ">")};
  view.head(title([words.bucket, " ", data(bucket.name)]), form(values => ({bucket: bucket.name, ...values}), words.show, textField(words.key, "key", params.key, {placeholder: "users.*"})));
  const titles = [words.key, words.revision, words.time, optional(words.value), [words.size]];
  const toRow = m => {
    const key = m.subject.slice(prefix.length);
    return [link(address("buckets", {bucket: bucket.name, key}), data(key)), openLink(`${stream}/${m.offset}`, m.offset), timeCell(m.time), excerpt(m), bytes(m.size)];
  };
  if (params.key && !/[*>]/.test(params.key)) { // all revisions of one key
    await browse(view, {...query, from: params.start, before: params.before}, messages => table(titles, messages.map(toRow)));
    return view.status();
  }
  const {messages, lastPage} = await scan(view, query, maxRevisions);
  const newest = new Map(messages.toReversed().map(m => [m.subject, m]));
  view.status(lastPage.previous && words.keysOf(count(maxRevisions)));
  view.body(pagedTable(titles, [...newest.keys()].sort().map(subject => newest.get(subject)), toRow));
}

/** @param {View} view */
function clientsView(view) {
  const {params} = view, region = params.region || catalog.region, nodes = catalog.regions.find(r => r.name === region)?.nodes || [];
  const node = nodes.includes(params.node) ? params.node : nodes[0];
  view.head(title(words.tabs.clients), nameFilter(params, choice(words.region, "region", region, regionNames()), choice(words.node, "node", node, nodes)));
  return poll(view, async () => {
    const {clients, total} = await view.read("clients", {region, node}), listed = clients || [];
    view.status(el("span", {class: "soft"}, words.connected(count(total)), " ", total > listed.length && t.first(count(listed.length))));
    view.body(pagedTable([words.address, words.client, words.user, words.team, words.library, words.since, [words.sent], [words.received]], listed.filter(c => matches(params, c.name, c.user, c.team)),
      c => [data(c.address), data(c.name || "–"), data(c.user || "–"), data(c.team || "–"), data(c.library), timeCell(c.since), count(c.sent), count(c.received)]));
  });
}

// ---- navigation ----

const views = {messages: messagesView, groups: groupsView, dead: deadLettersView, delayed: delayedView, logs: logsView, buckets: bucketsView, clients: clientsView};
const messagePane = el("section", {id: "message", tabindex: -1, hidden: true});
let running = new AbortController(), opening = new AbortController(); // the requests of the view and of the open message
let shownView = "", shownMessage = ""; // identify the content of the page, so that navigate replaces only what has changed

const focusKey = key => key && $("console").querySelector(`[data-key="${CSS.escape(key)}"]`)?.focus({preventScroll: true});

/** runView replaces the console's content. Each view has its own elements, so a late response cannot alter a newer view. */
async function runView() {
  const {signal} = running = new AbortController(), head = el("section", {}, title(words.tabs[route.tab]));
  const status = el("div", {id: "status", class: "row"}, t.loading), body = el("div", {id: "results", class: "scroll"});
  let focused = $("console").contains(document.activeElement) && document.activeElement.dataset.key;
  const fill = place => (...inside) => {
    show(place, inside);
    if (place === status) status.hidden = !status.hasChildNodes();
    if (document.activeElement === document.body) focusKey(focused); else focused = "";
  };
  $("console").replaceChildren(head, el("div", {class: "panes"}, el("section", {}, status, body), messagePane));
  const view = {params: route.params, signal, read: reader(signal), head: fill(head), status: fill(status), body: fill(body)};
  try {
    await loadCatalog(view.read);
    await views[route.tab](view);
  } catch (error) {
    view.status(signal.aborted ? [words.cancelled, el("button", {"data-key": "stop", onclick: reload}, words.restart)] : failure(error));
  }
}

/** navigate makes the page match the address, the language and the user's rights. */
function navigate() {
  if (!identified) return;
  const [, name, query] = location.hash.match(/^#?([^?]*)\??(.*)$/), tabs = [...teamOnly() ? [] : ["overview"], ...Object.keys(views)];
  const closed = route.params.open;
  route = {tab: tabs.includes(name) ? name : tabs[0], params: Object.fromEntries(new URLSearchParams(query))};
  words = consoleText[language];
  $("nav").setAttribute("aria-label", words.nav);
  show($("nav"), tabs.map(tab => el("a", {href: address(tab), "data-key": tab, "aria-current": tab === route.tab && "page"}, words.tabs[tab])));
  const overview = route.tab === "overview", position = !overview && route.params.open;
  $("overview").hidden = !overview;
  $("console").hidden = overview;

  const view = JSON.stringify([language, me?.user, me?.orders, here({open: ""})]), message = position ? view + position : "";
  if (view !== shownView) {
    shownView = view;
    running.abort();
    if (!overview) runView();
  }
  if (message === shownMessage) return;
  shownMessage = message;
  opening.abort();
  messagePane.hidden = !position;
  for (const a of $("console").querySelectorAll("[data-open]")) a.ariaCurrent = a.dataset.open === position ? "true" : null;
  if (!position) return focusKey("open " + closed);
  showMessage(messagePane, position, (opening = new AbortController()).signal);
  messagePane.focus();
}

/** reload runs the current view again. */
function reload() {
  shownView = shownMessage = "";
  catalogTime = 0;
  navigate();
}

addEventListener("hashchange", navigate);
document.addEventListener("draw", navigate);
document.addEventListener("keydown", event => { if (event.key === "Escape" && route.params.open && !$("order").open) location.hash = here({open: ""}) });
// The other views poll, and show the result of an operation without a reload.
$("order").addEventListener("close", () => { if (route.tab === "messages" && !route.params.follow) reload() });
navigate();

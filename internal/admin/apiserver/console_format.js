// Conversions between the API's values and text. These functions do not touch the page.

/**
 * decodeBody returns a message body as JSON, as text or, if it is not printable UTF-8, as bytes.
 * @param {?string} base64
 * @param {number} size the size of the whole body, of which base64 may be only the beginning
 * @returns {{format: "json"|"text"|"hex", data: Uint8Array, text?: string}}
 */
function decodeBody(base64, size) {
  const data = Uint8Array.from(atob(base64 || ""), c => c.charCodeAt(0)), truncated = data.length < size;
  let text;
  try {
    // A truncated body may end within a character, which the option stream permits.
    text = new TextDecoder("utf-8", {fatal: true, ignoreBOM: true}).decode(data, {stream: truncated});
  } catch { return {format: "hex", data} }
  if (/[\0-\x08\x0b\x0c\x0e-\x1f\x7f]/.test(text)) return {format: "hex", data};
  try { JSON.parse(text) } catch { return {format: "text", data, text} }
  return {format: truncated ? "text" : "json", data, text};
}

/**
 * indentJSON changes only the white space of valid JSON. Parsing and printing it would round large numbers, reorder
 * numeric keys and remove duplicate keys.
 * @param {string} json
 */
function indentJSON(json) {
  let depth = 0;
  const newline = () => "\n" + "  ".repeat(Math.min(depth, 20)); // the limit keeps the output linear in size
  return json.replace(/"[^"\\]*(?:\\.[^"\\]*)*"|\{\s*\}|\[\s*\]|[{}[\],:]|\s+/g, token => {
    switch (token) {
    case "{": case "[": depth++; return token + newline();
    case "}": case "]": depth--; return newline() + token;
    case ",": return token + newline();
    case ":": return ": ";
    }
    return token[0] === '"' ? token : token.replace(/\s/g, "");
  });
}

/** @param {Uint8Array} data */
const hex = data => Array.from(data, b => b.toString(16).padStart(2, "0")).join(" ");

/**
 * hexDump prints eight bytes per line, which fits a phone.
 * @param {Uint8Array} data
 */
function hexDump(data) {
  const lines = [];
  for (let at = 0; at < data.length; at += 8) {
    const row = data.subarray(at, at + 8), ascii = String.fromCharCode(...row.map(b => b < 32 || b > 126 ? 46 : b));
    lines.push(`${at.toString(16).padStart(6, "0")}  ${hex(row).padEnd(23)}  ${ascii}`);
  }
  return lines.join("\n");
}

/**
 * shellQuote quotes a word for a POSIX shell, if necessary.
 * @param {string} word
 */
const shellQuote = word => /^[\w@%+:,./-]+$/.test(word) ? word : `'${word.replaceAll("'", "'\\''")}'`;

/**
 * commandLine returns a geomq command. Operands that look like flags are placed after "--".
 * @param {string} verb
 * @param {string[]} operands
 * @param {string[]} [options]
 */
function commandLine(verb, operands, options = []) {
  const words = operands.some(o => /^-./s.test(o)) ? [...options, "--", ...operands] : [...operands, ...options];
  return ["geomq", verb, ...words.map(shellQuote)].join(" ");
}

/**
 * parseTime converts a date with an optional time to RFC 3339, or returns "". The default time zone is UTC.
 * @param {string} text
 */
function parseTime(text) {
  const [, day, clock = "00:00", zone = "Z"] = text.match(/^(\d{4}-\d\d-\d\d)(?:[T ](\d\d:\d\d(?::\d\d(?:\.\d+)?)?) ?(Z|[+-]\d\d:\d\d)?)?$/) || [];
  const time = new Date(`${day}T${clock}${zone}`);
  return !day || isNaN(time) ? "" : time.toISOString().replace(".000", "");
}

/** @param {string} time in RFC 3339 */
const utc = time => new Date(time).toISOString().slice(0, 19).replace("T", " ");

/**
 * queryString encodes the parameters that have a value.
 * @param {Object<string, *>} params
 */
function queryString(params) {
  const query = new URLSearchParams(Object.entries(params).filter(([, value]) => value != null && value !== "" && value !== false));
  return String(query) && "?" + String(query).replaceAll("%40", "@").replaceAll("%2F", "/");
}

/** originOf returns the region of a stream such as ORDERS@us-east. */
const originOf = stream => stream.split("@")[1];
const sum = (list, value) => list.reduce((total, item) => total + value(item), 0);
const unique = list => [...new Set(list)];

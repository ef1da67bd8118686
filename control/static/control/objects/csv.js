/* Parses CSV as spreadsheets save it, detecting the separator and any title lines above the header.
   It only feeds the preview, which does not justify bundling a library. The server uses Python's `csv`. */

const SEPARATORS = ['\t', ';', ',', '|']; // In order of preference. Commas are also decimal marks.
const SAMPLE_ROWS = 50;
const MAX_TITLE_LINES = 10;
const NUMBER = /^[-+]?\d[\d.,]*%?$/;
const YEAR = /^(19|20)\d\d$/;

/** Returns up to `limit` RFC 4180 records, skipping empty lines. Lines may end with LF, CRLF or CR. */
function readRecords(text, separator, limit, truncated) {
  const records = [];
  let record = [];
  let field = '';
  let quoted = false;
  let lineStart = 0;
  for (let at = 0; at < text.length && records.length < limit; at += 1) {
    const character = text[at];
    if (quoted) {
      if (character !== '"') field += character;
      else if (text[at + 1] === '"') {
        field += '"';
        at += 1;
      } else quoted = false;
    } else if (character === '"' && (field === '' || field === ' ')) {
      [field, quoted] = ['', true];
    } else if (character === separator) {
      record.push(field);
      field = '';
    } else if (character === '\n' || character === '\r') {
      if (at > lineStart) records.push([...record, field]);
      [record, field, lineStart] = [[], '', at + 1];
    } else field += character;
  }
  // The last record of a truncated text is incomplete: it would show 12 for 1234.
  const hasRest = records.length < limit && lineStart < text.length;
  if (hasRest && !(truncated && records.length)) records.push([...record, field]);
  return { records, unclosedQuote: quoted && !truncated };
}

/** Returns the most common number of fields above one, and how many records have it. */
function commonWidth(records) {
  const counts = new Map();
  for (const { length } of records) if (length > 1) counts.set(length, (counts.get(length) ?? 0) + 1);
  const [width, count] = [...counts].sort((a, b) => b[1] - a[1] || b[0] - a[0])[0] ?? [1, 0];
  return { width, count };
}

/** Returns the separator that splits the most records evenly, or null if the file has a single column. */
function detectSeparator(text, truncated) {
  let best = { separator: null, score: 0 };
  for (const separator of SEPARATORS) {
    const { records } = readRecords(text, separator, SAMPLE_ROWS, truncated);
    const { width, count } = commonWidth(records);
    const plausible = records[0]?.length > 1 || (count > 1 && 2 * count >= records.length);
    // In a tie, prefer a reading that needs no title lines, and then one that leaves fewer quotes in the fields.
    const quotes = records.flat().filter((field) => field.includes('"')).length;
    const score = count + (records[0]?.length === width ? 0.5 : 0) + 0.25 / (1 + quotes);
    if (plausible && score > best.score) best = { separator, score };
  }
  return best.separator;
}

/** Returns the number of records above the header. Spreadsheets pad a title with empty fields. */
function countTitleLines(records) {
  const { width } = commonWidth(records.slice(0, SAMPLE_ROWS));
  const isTitle = (record) => 2 * record.length <= width || record.slice(1).every((field) => !field.trim());
  const header = records.slice(0, MAX_TITLE_LINES + 1).findIndex((record) => !isTitle(record));
  if (header <= 0) return 0;
  // Numbers other than years are data, so a padded line above them is a header with unnamed columns.
  const isData = records[header].some((field) => NUMBER.test(field.trim()) && !YEAR.test(field.trim()));
  return isData && records[header - 1].length === width ? header - 1 : header;
}

/**
 * Returns `{ titles, names, rows, hasMore, unclosedQuote }` with at most `maxRows` rows. There is a name, possibly an
 * empty one, for every column. `truncated` means that `source` is only the beginning of the file.
 */
export function parseCsv(source, maxRows, truncated = false) {
  const directive = /^"?sep=(.)"?\1*[\r\n]/i.exec(source);
  const text = source.slice(directive?.[0].length);
  const separator = directive?.[1] ?? detectSeparator(text, truncated);
  const { records, unclosedQuote } = readRecords(text, separator, MAX_TITLE_LINES + maxRows + 2, truncated);
  const titles = records.splice(0, countTitleLines(records)).map((record) => record.filter(Boolean).join(separator));
  const [header = [], ...rows] = records.slice(0, maxRows + 1);
  const length = Math.max(header.length, ...rows.map((row) => row.length));
  return {
    titles: titles.filter((title) => title.trim()),
    names: Array.from({ length }, (_, index) => header[index] ?? ''),
    rows,
    hasMore: truncated || records.length > maxRows + 1,
    unclosedQuote,
  };
}

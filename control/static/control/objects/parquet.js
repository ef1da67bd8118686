/* The first rows of a Parquet file: the store itself reads them, by S3 Select. */

import { element, reasonOf } from './console.js';
import { MAX_ROWS, tableOf } from './table.js';

const MAX_BYTES = 16 * 1024 * 1024;
const MAX_LETTERS = 1000;
const SECONDS = 60;
const QUESTION = `<SelectObjectContentRequest xmlns="http://s3.amazonaws.com/doc/2006-03-01/">
  <Expression>SELECT * FROM S3Object LIMIT ${MAX_ROWS}</Expression><ExpressionType>SQL</ExpressionType>
  <InputSerialization><Parquet/></InputSerialization><OutputSerialization><JSON/></OutputSerialization>
</SelectObjectContentRequest>`;
const decoder = new TextDecoder();

/** The whole messages of an event stream: lengths of all and of the headers, a checksum, headers, payload, a checksum. */
function* messagesOf(bytes) {
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
  for (let at = 0; at + 16 <= bytes.length;) {
    const end = at + view.getUint32(at);
    if (end > bytes.length) return;
    const payload = at + 12 + view.getUint32(at + 4);
    const headers = {};
    for (let place = at + 12; place < payload;) {
      const type = place + 1 + bytes[place];
      const value = type + 3; // after the type, which is always text, and the length
      const next = value + view.getUint16(type + 1);
      headers[decoder.decode(bytes.subarray(place + 1, type))] = decoder.decode(bytes.subarray(value, next));
      place = next;
    }
    yield { headers, payload: bytes.subarray(payload, end - 4) };
    at = end;
  }
}

/** As many bytes as a preview may take. */
async function beginningOf(reply) {
  const reader = reply.body.getReader();
  const pieces = [];
  let length = 0;
  for (let piece = await reader.read(); !piece.done; piece = await reader.read()) {
    pieces.push(piece.value);
    length += piece.value.length;
    if (length > MAX_BYTES) {
      await reader.cancel();
      break;
    }
  }
  return new Uint8Array(await new Blob(pieces).arrayBuffer());
}

function textOf(value) {
  if (value === null || value === undefined) return null;
  const text = typeof value === 'string' ? value : JSON.stringify(value);
  return text.length > MAX_LETTERS ? `${text.slice(0, MAX_LETTERS)}…` : text;
}

/** Numbers that JavaScript would round stay as they are written. */
const exact = (name, value, context) => (
  typeof value === 'number' && String(value) !== context?.source ? context?.source ?? value : value
);

function rowsOf(bytes) {
  const pieces = [];
  for (const { headers, payload } of messagesOf(bytes)) {
    if (headers[':message-type'] === 'error') throw new Error(headers[':error-message']);
    if (headers[':event-type'] === 'Records') pieces.push(decoder.decode(payload, { stream: true }));
  }
  pieces.push(decoder.decode());
  return pieces.join('').split('\n').slice(0, -1).map((line) => JSON.parse(line, exact));
}

/** Into `box`, whose `data-url` is a signed SelectObjectContent. */
export async function showParquet(box) {
  const { url, name } = box.dataset;
  try {
    const reply = await fetch(url, { method: 'POST', body: QUESTION, signal: AbortSignal.timeout(SECONDS * 1000) });
    if (!reply.ok) throw new Error(reasonOf(await reply.text(), reply.status));
    const rows = rowsOf(await beginningOf(reply));
    const names = [...new Set(rows.flatMap(Object.keys))];
    box.append(tableOf(names, rows.map((row) => names.map((each) => textOf(row[each]))), name));
    const shown = rows.length === MAX_ROWS ? `The first ${MAX_ROWS} rows are shown.` : `${rows.length} rows are shown.`;
    box.after(element('p', { class: 'anvil-subtle' }, shown));
  } catch (error) {
    box.append(error.name === 'TimeoutError' ? `The preview was stopped after ${SECONDS} seconds.` : error.message);
  }
  box.removeAttribute('aria-busy');
}

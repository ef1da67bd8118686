/* The first rows of a Parquet file: the store itself reads them, by S3 Select. */

import { reasonOf } from './console.js';
import { objectMembers } from './json_text.js';
import { MAX_ROWS, tablePreview } from './table.js';

const MAX_BYTES = 16 * 1024 * 1024;
const MAX_LETTERS = 1000;
const SECONDS = 60;
const QUESTION = `<SelectObjectContentRequest xmlns="http://s3.amazonaws.com/doc/2006-03-01/">
  <Expression>SELECT * FROM S3Object LIMIT ${MAX_ROWS + 1}</Expression><ExpressionType>SQL</ExpressionType>
  <InputSerialization><Parquet/></InputSerialization>
  <OutputSerialization><JSON><IncludeNulls>true</IncludeNulls></JSON></OutputSerialization>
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

/** Returns the text of a cell, given its JSON. Numbers stay as they are written. */
function textOf(json = 'null') {
  if (json === 'null') return null;
  const text = json.startsWith('"') ? JSON.parse(json) : json;
  return text.length > MAX_LETTERS ? `${text.slice(0, MAX_LETTERS)}…` : text;
}

function rowsOf(bytes) {
  const records = new TextDecoder(); // A character may span two messages, so headers need a different decoder.
  const pieces = [];
  for (const { headers, payload } of messagesOf(bytes)) {
    if (headers[':message-type'] === 'error') throw new Error(headers[':error-message']);
    if (headers[':event-type'] === 'Records') pieces.push(records.decode(payload, { stream: true }));
  }
  return pieces.join('').split('\n').slice(0, -1).map(objectMembers);
}

/** Into `box`, whose `data-url` is a signed SelectObjectContent. */
export async function showParquet(box) {
  const { url, name } = box.dataset;
  try {
    const reply = await fetch(url, { method: 'POST', body: QUESTION, signal: AbortSignal.timeout(SECONDS * 1000) });
    if (!reply.ok) throw new Error(reasonOf(await reply.text(), reply.status));
    const bytes = await beginningOf(reply);
    const records = rowsOf(bytes);
    const names = [...new Set(records.flatMap((record) => [...record.keys()]))];
    const rows = records.slice(0, MAX_ROWS).map((record) => names.map((column) => textOf(record.get(column))));
    box.append(...tablePreview({ names, rows, hasMore: records.length > MAX_ROWS || bytes.length > MAX_BYTES }, name));
  } catch (error) {
    box.append(error.name === 'TimeoutError' ? `The preview was stopped after ${SECONDS} seconds.` : error.message);
  }
  box.removeAttribute('aria-busy');
}

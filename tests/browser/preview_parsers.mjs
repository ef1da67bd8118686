/* Tests of the preview parsers. test_preview_parsers.py runs them beside a copy of the modules. */

import assert from 'node:assert/strict';
import test from 'node:test';
import { parseCsv } from './csv.js';
import { indentJson, objectMembers } from './json_text.js';
import { decodeText } from './text_decoding.js';

let seed = 1;
function below(limit) {
  seed = (seed * 48271) % 2147483647;
  return seed % limit;
}
const choice = (values) => values[below(values.length)];
const times = (length, make) => Array.from({ length }, make);
const randomText = () => times(below(5), () => choice([...'aü1 ,;|\t"\n\\{]:'])).join('');

test('encodings are detected, and only a guess or damage gets a notice', () => {
  const text = 'Jürgen Müller';
  for (const saved of [text, `\ufeff${text}`]) {
    for (const bytes of [Buffer.from(saved), Buffer.from(saved, 'utf16le'), Buffer.from(saved, 'utf16le').swap16()]) {
      assert.deepEqual(decodeText(bytes), { text, notices: [] });
    }
  }
  assert.equal(decodeText(Buffer.from(text, 'latin1')).text, text);
  assert.match(decodeText(Buffer.from(text, 'latin1')).notices[0], /Windows-1252/);
  assert.deepEqual(decodeText(Buffer.from(text).subarray(0, 2), true), { text: 'J', notices: [] });
  assert.equal(decodeText(Buffer.from([...Buffer.from(text), 0xff])).text, `${text}\ufffd`);
});

test('random tables survive every separator, line ending and preamble', () => {
  for (let round = 0; round < 3000; round += 1) {
    const [separator, end] = [choice([...',;\t|']), choice(['\n', '\r\n', '\r'])];
    const names = times(2 + below(4), (_, index) => `c${index}`);
    const rows = times(1 + below(8), () => names.map(randomText));
    const quote = (cell) => (/["\n]/.test(cell) || cell.includes(separator) ? `"${cell.replaceAll('"', '""')}"` : cell);
    const preamble = choice([[], [`sep=${separator}`], ['Sales', ''], [`Sales${separator.repeat(names.length - 1)}`]]);
    const lines = [...preamble, ...[names, ...rows].map((row) => row.map(quote).join(separator))];
    const text = lines.join(end) + choice(['', end]);
    const titles = text.startsWith('Sales') ? ['Sales'] : [];
    const expected = { titles, names, rows, hasMore: false, unclosedQuote: false };
    assert.deepEqual(parseCsv(text, 8), expected, JSON.stringify(text));
  }
});

test('irregular and incomplete tables', () => {
  assert.deepEqual(parseCsv('Region,,\nNorth,1,2\nSouth,3,4', 9).names, ['Region', '', '']);
  assert.deepEqual(parseCsv('Sales,,\nRegion,2025,2026\nNorth,1,2', 9).titles, ['Sales']);
  assert.deepEqual(parseCsv('1,5;2,5\n3,5;4,5', 9).rows, [['3,5', '4,5']]);
  assert.deepEqual(parseCsv('name\nAnn\nLee, Bo', 9).rows, [['Ann'], ['Lee, Bo']]);
  assert.deepEqual(parseCsv('a,b\n1,2\n3,4,5', 9).names, ['a', 'b', '']);
  assert.deepEqual(parseCsv('a,b\n1,2\n3,4', 9, true).rows, [['1', '2']]);
  assert.ok(parseCsv('a,b\n1,2\n3,4', 1).hasMore);
  assert.ok(parseCsv('a,b\n1,"2\n3,4', 9).unclosedQuote);
});

test('JSON keeps its numbers and the order of its keys', () => {
  assert.equal(indentJson('{"2":1.10,"1":1e3,"1":[]}'), '{\n  "2": 1.10,\n  "1": 1e3,\n  "1": []\n}');
  assert.equal(indentJson('{"cut": [1,'), '{"cut": [1,');
  assert.deepEqual([...objectMembers('{"2":[1.10,2],"1":null}')], [['2', '[1.10,2]'], ['1', 'null']]);
});

test('random JSON is indented and split as the built-in functions do it', () => {
  const object = (depth) => Object.fromEntries(times(below(4), () => [randomText(), value(depth)]));
  const list = (depth) => times(below(3), () => value(depth));
  const value = (depth) => (depth && below(2) ? choice([object, list])(depth - 1) : choice([null, -1.5, randomText()]));
  for (const document of times(1000, () => object(3))) {
    const text = JSON.stringify(document, null, choice(['', '\t']));
    assert.equal(indentJson(text), JSON.stringify(document, null, 2));
    assert.deepEqual([...objectMembers(text)], Object.entries(document).map(([key, each]) => [key, JSON.stringify(each)]));
  }
});

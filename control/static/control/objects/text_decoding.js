/* Detects the encoding of a text file and decodes it. */

const SAMPLE_BYTES = 4096;
const BYTE_ORDER_MARKS = [['utf-8', [0xef, 0xbb, 0xbf]], ['utf-16le', [0xff, 0xfe]], ['utf-16be', [0xfe, 0xff]]];

/** Returns the encoding that a byte-order mark or the zero bytes of UTF-16 indicate, if any. */
function unicodeEncoding(bytes) {
  const marked = BYTE_ORDER_MARKS.find(([, mark]) => mark.every((byte, index) => bytes[index] === byte));
  if (marked) return marked[0];
  const sample = bytes.subarray(0, SAMPLE_BYTES);
  const [even, odd] = [0, 1].map((parity) => sample.filter((byte, index) => !byte && index % 2 === parity).length);
  if (Math.max(even, odd) < Math.max(2, 4 * Math.min(even, odd), sample.length / 40)) return undefined;
  return even > odd ? 'utf-16be' : 'utf-16le';
}

/**
 * Decodes a Uint8Array and returns `{ text, notices }`. The notices tell the user about a guess or about damage.
 * If the bytes are `truncated`, an incomplete character at the end is dropped.
 */
export function decodeText(bytes, truncated = false) {
  const decode = (encoding, fatal) => new TextDecoder(encoding, { fatal }).decode(bytes, { stream: truncated });
  const detected = unicodeEncoding(bytes);
  const encoding = detected ?? 'utf-8';
  try {
    return { text: decode(encoding, true), notices: [] };
  } catch {
    const text = decode(encoding, false);
    const count = (pattern) => text.match(pattern)?.length ?? 0;
    if (detected || count(/[^\0-\x7f\ufffd]/g) > count(/\ufffd/g)) {
      return { text, notices: [`Bytes that are not valid ${encoding.toUpperCase()} are shown as \ufffd.`] };
    }
    return { text: decode('windows-1252', false), notices: ['This file is not UTF-8. It is shown as Windows-1252.'] };
  }
}

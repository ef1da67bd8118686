/* Works on JSON as text, because JSON.parse rounds numbers, reorders numeric keys and drops repeated keys. */

const MAX_INDENT_LEVELS = 40;
const opens = (token) => token === '{' || token === '[';
const closes = (token) => token === '}' || token === ']';

/** Yields the tokens of valid JSON as they are written. */
function* tokensOf(text) {
  const pattern = /["{}[\],:]|[^\s"{}[\],:]+/g;
  for (let match = pattern.exec(text); match; match = pattern.exec(text)) {
    if (match[0] === '"') {
      let end = pattern.lastIndex;
      while (end < text.length && text[end] !== '"') end += text[end] === '\\' ? 2 : 1;
      pattern.lastIndex = end + 1;
    }
    yield text.slice(match.index, pattern.lastIndex);
  }
}

/** Indents JSON, changing nothing but white space. Text that is not valid JSON is returned unchanged. */
export function indentJson(text) {
  try {
    JSON.parse(text);
  } catch {
    return text;
  }
  let result = '';
  let depth = 0;
  let previous = '';
  for (const token of tokensOf(text)) {
    if (closes(token)) depth -= 1;
    const startsLine = previous === ',' || opens(previous) !== closes(token);
    if (startsLine) result += `\n${'  '.repeat(Math.min(depth, MAX_INDENT_LEVELS))}`;
    result += token === ':' ? ': ' : token;
    if (opens(token)) depth += 1;
    previous = token;
  }
  return result;
}

/** Returns a Map from the keys of a valid JSON object, in their order, to the JSON text of their values. */
export function objectMembers(text) {
  const members = new Map();
  let tokens = [];
  let depth = 0;
  for (const token of tokensOf(text)) {
    if (depth === 1 && (token === ',' || token === '}')) {
      if (tokens.length) members.set(JSON.parse(tokens[0]), tokens.slice(2).join(''));
      tokens = [];
    } else if (depth) tokens.push(token);
    if (opens(token)) depth += 1;
    if (closes(token)) depth -= 1;
  }
  return members;
}

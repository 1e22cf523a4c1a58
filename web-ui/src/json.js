// Indents JSON without parsing its values, so that 64-bit numbers keep all their digits and keys keep their order.

/** A string, a punctuation mark, an empty object or array, or another literal. */
const TOKEN = /"[^"\\]*(?:\\.[^"\\]*)*"|\{\s*\}|\[\s*\]|[{}[\],:]|[^\s{}[\],:"]+/g;
/** Deeper levels are not indented further, so the output stays proportional to the input. */
const DEPTH_MAX = 30;

/** Whether the text is a JSON object or array. @param {string} text */
export function isJson(text) {
  try {
    return /^\s*[{[]/.test(text) && !!JSON.parse(text);
  } catch {
    return false;
  }
}

/** Splits JSON into tokens and the whitespace that indents them. @type {(json: string) => string[]} */
export function indentedTokens(json) {
  let depth = 0;
  const newline = () => `\n${'  '.repeat(Math.min(depth, DEPTH_MAX))}`;
  return (json.match(TOKEN) ?? []).flatMap((token) => {
    if (token === '{' || token === '[') depth++;
    if (token === '}' || token === ']') {
      depth--;
      return [newline() + token];
    }
    return [token + (token === ':' ? ' ' : ['{', '[', ','].includes(token) ? newline() : '')];
  });
}

/** Indents a JSON object or array, and returns other text unchanged. @param {string} text */
export const indent = (text) => (isJson(text) ? indentedTokens(text).join('') : text);

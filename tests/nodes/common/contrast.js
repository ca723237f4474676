// The texts on the page whose contrast to what lies under them is less than 4.5 : 1 (WCAG 2.1, 1.4.3), each once.
// A disabled button is exempt there, and what is hidden cannot be read.
const pen = new OffscreenCanvas(1, 1).getContext('2d', { willReadFrequently: true });
const rgba = (color) => {
  pen.clearRect(0, 0, 1, 1);
  pen.fillStyle = color;
  pen.fillRect(0, 0, 1, 1);
  const [r, g, b, a] = pen.getImageData(0, 0, 1, 1).data;
  return [r, g, b, a / 255];
};
const over = (top, under) => top.slice(0, 3).map((part, n) => part * top[3] + under[n] * (1 - top[3])).concat(1);
const parents = (element) => {
  const found = [];
  for (let at = element; at; at = at.parentElement) found.push(at);
  return found;
};
const style = (element) => getComputedStyle(element);
// The colour under an element: of a shape of SVG that is the disc of its node.
const ground = (element) => parents(element).reverse().reduce((under, at) => {
  const disc = at.matches('g.node') && element.matches('.letter, .term') && at.querySelector('.disc');
  const fill = disc && style(disc).fill !== 'none' ? rgba(style(disc).fill) : [0, 0, 0, 0];
  return over(fill, over(rgba(style(at).backgroundColor), under));
}, [255, 255, 255, 1]);
const light = ([r, g, b]) => {
  const line = (part) => (part / 255 <= 0.04045 ? part / 255 / 12.92 : ((part / 255 + 0.055) / 1.055) ** 2.4);
  return 0.2126 * line(r) + 0.7152 * line(g) + 0.0722 * line(b);
};
const found = new Map();
let read = 0;
const walker = document.createTreeWalker(document.body, NodeFilter.SHOW_TEXT);
for (let text = walker.nextNode(); text; text = walker.nextNode()) {
  const element = text.parentElement;
  if (!text.data.trim() || element.closest('script, .hidden, caption, :disabled, option') || element.closest('title')) continue;
  const chain = parents(element);
  if (chain.some((at) => style(at).display === 'none' || style(at).visibility === 'hidden') || !element.getClientRects().length) continue;
  const opacity = chain.reduce((product, at) => product * Number(style(at).opacity), 1);
  if (opacity === 0) continue;
  const own = style(element);
  const ink = rgba(element instanceof SVGElement ? own.fill : own.color);
  const under = ground(element);
  const seen = over([...ink.slice(0, 3), ink[3] * opacity], under);
  const [high, low] = [light(seen), light(under)].sort((a, b) => b - a);
  const ratio = (high + 0.05) / (low + 0.05);
  read++;
  const name = `${element.tagName}.${element.getAttribute('class') || ''} in ${element.parentElement.getAttribute('class') || element.parentElement.tagName}`;
  if (ratio < 4.5) found.set(name, `${ratio.toFixed(2)} ${name}: ${text.data.trim().slice(0, 30)}`);
}
return read < 30 ? `only ${read} texts` : [...found.values()].join('\n');

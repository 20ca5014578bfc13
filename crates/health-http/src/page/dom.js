// Creates elements, and updates them in place, so that a selection and the focus survive.

const $ = (id) => document.getElementById(id);
const SVG = "http://www.w3.org/2000/svg";

function el(tag, attributes = {}, ...children) {
  const node = document.createElement(tag);
  for (const [name, value] of Object.entries(attributes)) node.setAttribute(name, value);
  node.append(...children);
  return node;
}
function svg(tag, attributes = {}, ...children) {
  const node = document.createElementNS(SVG, tag);
  for (const [name, value] of Object.entries(attributes)) node.setAttribute(name, value);
  node.append(...children);
  return node;
}
// Changes a text only if it differs, so that screen readers and selections are not disturbed.
const setText = (node, text) => { if (node.textContent !== text) node.textContent = text; };
const setAttribute = (node, name, value) => { if (node.getAttribute(name) !== value) node.setAttribute(name, value); };

// Gives `parent` these children. A child that is already in its place is not touched.
function arrange(parent, children) {
  const kept = new Set(children);
  for (const child of [...parent.childNodes]) if (!kept.has(child)) child.remove();
  let next = parent.firstChild;
  for (const child of children) {
    if (child === next) next = next.nextSibling;
    else parent.insertBefore(child, next);
  }
}

// Identifies each node by its tag, class and `data-key`, and by its position among those that share them.
// Such nodes have the same attributes, although with other values.
function byKey(nodes) {
  const counts = new Map();
  return new Map([...nodes].map((node) => {
    const key = `${node.nodeName} ${node.classList} ${node.dataset?.key}`;
    counts.set(key, (counts.get(key) ?? 0) + 1);
    return [`${key} ${counts.get(key)}`, node];
  }));
}

// Makes the children of `parent` equal to `wanted`, and reuses those that it has.
function patchChildren(parent, wanted) {
  const present = byKey(parent.childNodes);
  arrange(parent, [...byKey(wanted)].map(([key, node]) => (present.has(key) ? patch(present.get(key), node) : node)));
}

function patch(node, wanted) {
  if (node.isEqualNode(wanted)) return node;
  if (node instanceof Text) {
    node.data = wanted.data;
    return node;
  }

  for (const { name, value } of wanted.attributes) {
    // The content security policy forbids setting a style as an attribute.
    if (name === "style") node.style.cssText = value;
    else setAttribute(node, name, value);
  }
  patchChildren(node, wanted.childNodes);
  return node;
}

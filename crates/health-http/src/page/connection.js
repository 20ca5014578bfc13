// Loads the state of the node, and asks for a token if the node needs one.
//
// Only the requests for the state decide whether the page is connected. The event stream just tells
// the page to send the next one early, so the page also works without it.

// The URLs are relative, so that the page works behind a prefix.
const STATE = "ui/state";
const EVENTS = "events";

const REFRESH_INTERVAL = 2_000;
// The time between two requests while events keep arriving, and before a failed one is repeated.
const SHORT_INTERVAL = 250;
// After this time without a response, the page no longer shows its data as current.
const LATE = 3_000;
const REQUEST_TIMEOUT = 12_000;
// A browser opens only six connections to a host, and each stream takes one. A request that waits
// this long may be waiting for a connection, so the page then does without its stream for a while.
const SLOW_REQUEST = 1_000;
const STREAM_PAUSE = 15_000;
// The longest token that a node can have.
const MAX_TOKEN = 256;

let node = null; // the latest state
let live = false;
let isLate = false;
let lastStateAt = 0; // by the monotonic clock of the browser
let token = withStorage((storage) => storage.getItem("health-token")) ?? "";
let needsToken = false;

let refreshing = null; // the AbortController of the request in flight
let refreshAgain = false;
let nextRefresh = null;
let failures = 0;

let eventStream = null; // the AbortController of the open stream
let streamPausedUntil = 0;

// Whether the page shows its data as current.
const isCurrent = () => live && !isLate;

class Unauthorized extends Error {}
// A response has arrived, but not the state.
class BadResponse extends Error {}

// If the browser blocks site data, each access throws. The token then lasts until a reload.
function withStorage(access) {
  try {
    return access(sessionStorage);
  } catch {
    return null;
  }
}

async function request(path, signal) {
  // Such a request would fail in the same way as one to a node that is down.
  if (/[^ -~]/.test(token)) throw new Unauthorized("The token contains a character that is not allowed.");
  if (token.length > MAX_TOKEN) throw new Unauthorized(`The token is too long: it can have at most ${MAX_TOKEN} characters.`);

  const headers = token ? { authorization: `Bearer ${token}` } : {};
  const response = await fetch(path, { headers, cache: "no-store", signal });
  if (response.status === 401) throw new Unauthorized(token ? "The node rejects this token." : "");
  if (!response.ok) throw new BadResponse(explainStatus(response.status));
  return response;
}

function explainStatus(status) {
  if (status === 403) return "access to the data is forbidden (403)";
  if (status === 404) return `${STATE} is not served at this address (404)`;
  return `the server responds with ${status}${status > 501 ? "; the node may be down" : ""}`;
}

async function requestState(query, signal) {
  const response = await request(STATE + query, signal);
  const state = await response.json().catch((error) => {
    throw error instanceof SyntaxError ? new BadResponse("the response is not JSON") : error;
  });
  const isState = Number.isFinite(state?.now) && [state.checks, state.sections, state.transitions].every(Array.isArray);
  if (!isState) throw new BadResponse("the response is not the state of a node");
  return state;
}

// Requests only the checks that have changed, unless the page may lack others.
async function fetchState(signal) {
  if (live) {
    const state = await requestState(`?after=${node.now}`, signal);
    if (state.registry === node.registry) return { state, isComplete: false };
  }
  return { state: await requestState("", signal), isComplete: true };
}

// Sends one request at a time, however many events arrive.
async function refresh() {
  if (needsToken) return;
  if (refreshing) {
    refreshAgain = true;
    return;
  }

  clearTimeout(nextRefresh);
  const attempt = refreshing = new AbortController();
  const timers = [setTimeout(releaseConnection, SLOW_REQUEST), setTimeout(markLate, LATE), setTimeout(timeOut, REQUEST_TIMEOUT)];
  const result = await fetchState(attempt.signal).catch((error) => ({ error }));
  timers.forEach(clearTimeout);
  // A newer request has replaced this one.
  if (refreshing !== attempt) return;

  refreshing = null;
  failures = result.error ? failures + 1 : 0;
  nextRefresh = setTimeout(refresh, refreshAgain || failures === 1 ? SHORT_INTERVAL : REFRESH_INTERVAL);
  refreshAgain = false;

  if (!result.error) acceptState(result);
  else if (result.error instanceof Unauthorized) askForToken(result.error.message);
  else if (failures > 1) loseConnection(result.error instanceof BadResponse ? result.error.message : "");
}

function markLate() {
  if (!live) return;
  isLate = true;
  renderLate();
}

function timeOut() {
  loseConnection("");
  refreshNow();
}

// Replaces the request in flight, whose response may be from before a failure.
function refreshNow() {
  refreshing?.abort();
  refreshing = null;
  refresh();
}

function acceptState({ state, isComplete }) {
  const isFirst = !node;
  if (isFirst && token) withStorage((storage) => storage.setItem("health-token", token));
  node = state;
  live = true;
  isLate = false;
  clockOffset = state.now - Date.now();
  lastStateAt = performance.now();
  render(isComplete);
  if (isFirst) followFragment();
  if (!eventStream && !document.hidden && lastStateAt >= streamPausedUntil) followEvents();
}

// `cause` is empty if no response has arrived.
function loseConnection(cause) {
  live = false;
  eventStream?.abort();
  renderLost(cause);
}

async function followEvents() {
  const stream = eventStream = new AbortController();
  try {
    const reader = (await request(EVENTS, stream.signal)).body.getReader();
    // Any event means that something may have changed.
    while (!(await reader.read()).done) refresh();
  } catch {
    // The request below finds out whether the node is down.
  }

  eventStream = null;
  if (stream.signal.aborted) return;
  streamPausedUntil = performance.now() + REFRESH_INTERVAL;
  refreshNow();
}

function releaseConnection() {
  if (!eventStream) return;
  eventStream.abort();
  streamPausedUntil = performance.now() + STREAM_PAUSE;
}

// A hidden tab leaves its connection to the others. It still refreshes, to keep its title current.
function followVisibility() {
  if (document.hidden) eventStream?.abort();
  else refreshNow();
}

// Forgets the token, and all data that was loaded with it.
function askForToken(reason) {
  needsToken = true;
  token = "";
  withStorage((storage) => storage.removeItem("health-token"));
  eventStream?.abort();
  node = null;
  live = false;
  renderLogin(reason);
}

function tryToken(text) {
  token = text.trim();
  if (!token) return renderLogin("The token is blank.");
  needsToken = false;
  failures = 0;
  renderWithoutData("connecting", "Checking the token.");
  refresh();
}

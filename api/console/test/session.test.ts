import assert from "node:assert/strict";
import { afterEach, beforeEach, mock, test } from "node:test";
import { setImmediate } from "node:timers/promises";
import { Browser, origin, type Tab } from "./browser";

const issuer = "https://idp.example";
const callback = "/login/callback?code=code&state=state";
/** The seconds for which the tokens of `Browser` are valid. */
const lifetime = 600;

let browser: Browser;

beforeEach(() => {
  browser = new Browser();
  mock.timers.enable({ apis: ["Date", "setTimeout"], now: 1_000_000 });
});

afterEach(() => mock.timers.reset());

/** Advances the simulated clock. */
async function pass(seconds: number) {
  for (let step = 0; step < 5 * seconds; step++) {
    await setImmediate();
    mock.timers.tick(200);
  }
  await setImmediate();
}

async function signIn(page = "/"): Promise<Tab> {
  const tab = await browser.open(page);
  await tab.session.signIn(issuer);
  return tab.navigate(callback);
}

/** Returns the refresh tokens that were sent to a route. */
function refreshTokens(route: string): string[] {
  return browser.requests.filter(({ path }) => path.endsWith(route)).flatMap(({ body }) => body.refresh_token ?? []);
}

test("a sign-in returns to the page where it began, without the code in the address", async () => {
  const tab = await signIn("/#/default/sites");
  assert.equal(await tab.session.bearer(), "token-1");
  assert.equal(tab.url.href, `${origin}/#/default/sites`);
  assert.equal(browser.requests.at(-1)?.body.verifier, "proof");
});

test("a code that comes with another state is never redeemed", async () => {
  const tab = await browser.open();
  await tab.session.signIn(issuer);
  const returning = tab.navigate("/login/callback?code=code&state=other");
  await pass(2);
  const { session } = await returning;
  assert.match(session.failure.value, /not started in this tab/);
  assert.equal(await session.bearer(), "");
  assert.equal(browser.requests.length, 1);
});

test("only a web address is opened as the sign-in page", async () => {
  browser.signInURL = "javascript:alert(1)";
  const tab = await browser.open();
  await tab.session.signIn(issuer);
  assert.equal(tab.url.href, `${origin}/`);
  assert.match(tab.session.failure.value, /not an http or https URL/);
});

test("concurrent requests renew the token once, and do not wait while it is valid", async () => {
  const { session } = await signIn();
  mock.timers.tick((lifetime - 30) * 1000);
  assert.deepEqual(await Promise.all([session.bearer(), session.bearer()]), ["token-1", "token-1"]);
  await pass(1);
  assert.equal(await session.bearer(), "token-2");
  assert.deepEqual(refreshTokens("/login/token"), ["refresh-1"]);
});

test("the refresh token survives a reload, but is not stored otherwise", async () => {
  const tab = await (await signIn()).navigate("/");
  assert.doesNotMatch([...tab.storage.values(), ...browser.localStorage.values()].join(), /refresh-1/);
  mock.timers.tick(lifetime * 1000);
  assert.equal(await tab.session.bearer(), "token-2");
});

test("a duplicated tab borrows the new token, so that no refresh token is used twice", async () => {
  const first = await signIn();
  const copy = await browser.open("/", first.storage);
  mock.timers.tick(lifetime * 1000);
  const borrowed = copy.session.bearer();
  await pass(1);
  assert.equal(await borrowed, "token-2");
  assert.equal(await first.session.bearer(), "token-2");
  assert.deepEqual(refreshTokens("/login/token"), ["refresh-1"]);
});

test("requests wait during an outage of the provider, and continue after it", async () => {
  const { session } = await signIn();
  browser.tokenResponse = () => Response.json({ code: "unavailable", detail: "no provider" }, { status: 503 });
  mock.timers.tick(lifetime * 1000);
  const waiting = session.bearer();
  await pass(1);
  assert.match(session.expired.value, /cannot be renewed: no provider/);

  browser.tokenResponse = undefined;
  await pass(6);
  assert.equal(await waiting, "token-2");
  assert.equal(session.expired.value, "");
});

test("a refresh token that the provider has refused is not sent again", async () => {
  const { session } = await signIn();
  browser.tokenResponse = () => Response.json({ code: "login_failed", detail: "revoked" }, { status: 400 });
  mock.timers.tick(lifetime * 1000);
  const waiting = session.bearer();
  await pass(60);
  assert.match(session.expired.value, /expired/);
  assert.deepEqual(refreshTokens("/login/token"), ["refresh-1"]);

  session.signOut();
  await pass(3);
  assert.equal(await waiting, "");
});

test("a 401 renews the token, and a second one asks the user to sign in", async () => {
  const { session } = await signIn();
  assert.equal(session.rejected("token-1", "unknown key"), true);
  assert.equal(await session.bearer(), "token-2");
  assert.equal(session.expired.value, "");

  session.rejected("token-2", "unknown key");
  assert.equal(session.expired.value, "unknown key");
});

test("a request is repeated with a typed token only if the token has changed", async () => {
  const { session } = await browser.open();
  session.switchToken("typed");
  assert.equal(session.rejected("typed", "revoked"), false);
  assert.equal(session.rejected("older", "revoked"), true);
  assert.equal(browser.localStorage.size, 0);
});

test("signing out ends the session in every tab, also in one that was closed meanwhile", async () => {
  const first = await signIn();
  const copy = await browser.open("/", first.storage);
  const closed = [...first.storage];
  copy.session.signOut();
  await pass(1);

  const restored = await browser.open("/", closed);
  for (const tab of [first, copy, restored]) {
    assert.equal(await tab.session.bearer(), "");
    assert.doesNotMatch([...tab.storage.values()].join(), /token-1/);
  }
  assert.deepEqual(refreshTokens("/logout"), ["refresh-1"]);
  assert.equal(restored.url.href, `${origin}/`);
});

// An OpenID Connect provider for tests. Usage: node provider.js PORT REDIRECT_URI...
//
// It has the confidential client "ecp" with the secret "s3cret+/", and the users "ann" (in the group
// "ops"), "bob", and "cat" (in "dev" and with a verified address, but only UserInfo says so). Access
// tokens are opaque, ID tokens last four seconds, and refresh tokens rotate: reusing one ends the
// session. The pages replace the library's, which load web fonts.
// The variables CLIENT_SECRET and ID_TOKEN_TTL change those values, and ISSUER is the URL of a
// reverse proxy in front of the provider. With ALWAYS_REFRESH, every login gets a reusable refresh token.
//
// GET /test returns counters. /test?mode=down fails all other requests, mode=expire rejects refresh
// tokens, and mode=up restores normal operation.
import { generateKeyPairSync } from "node:crypto";
import { createServer } from "node:http";
import Provider from "oidc-provider";

const [port, ...redirects] = process.argv.slice(2);
const page = (ctx, body) => { ctx.type = "html"; ctx.body = `<!doctype html><title>Provider</title>${body}`; };
const counters = { refreshed: 0, rejected: 0, revoked: 0 };
let mode = "up";

const provider = new Provider(process.env.ISSUER ?? `http://127.0.0.1:${port}`, {
  clients: [{
    client_id: "ecp", client_secret: process.env.CLIENT_SECRET ?? "s3cret+/", redirect_uris: redirects,
    grant_types: ["authorization_code", "refresh_token", "urn:ietf:params:oauth:grant-type:device_code"],
  }],
  jwks: { keys: [generateKeyPairSync("rsa", { modulusLength: 2048 }).privateKey.export({ format: "jwk" })] },
  cookies: { keys: ["test"] },
  claims: { openid: ["sub"], email: ["email", "email_verified"], groups: ["groups"] },
  conformIdTokenClaims: false,
  pkce: { required: () => true },
  ...(process.env.ALWAYS_REFRESH ? { issueRefreshToken: () => true, rotateRefreshToken: false } : { rotateRefreshToken: true }),
  ttl: { IdToken: Number(process.env.ID_TOKEN_TTL ?? 4) },
  findAccount: (ctx, id) => mode === "expire" && ctx.oidc.route === "token" && ctx.oidc.params.refresh_token ? undefined : {
    accountId: id,
    claims: (use) => id === "cat" && use === "id_token" ? { sub: id } : {
      sub: id, email: id + "@example.com", groups: { ann: ["ops"], cat: ["dev"] }[id] ?? [], ...(id === "cat" && { email_verified: true }),
    },
  },
  renderError: (ctx, out) => page(ctx, `${out.error}: ${out.error_description}`),
  features: {
    devInteractions: { enabled: false },
    revocation: { enabled: true },
    rpInitiatedLogout: {
      logoutSource: (ctx, form) => page(ctx, `${form}<button form="op.logoutForm" name="logout" value="yes">End the session</button>`),
      postLogoutSuccessSource: (ctx) => page(ctx, "The session has ended."),
    },
    deviceFlow: {
      enabled: true,
      userCodeInputSource: (ctx, form) => page(ctx, `${form}<button form="op.deviceInputForm">Continue</button>`),
      userCodeConfirmSource: (ctx, form) => page(ctx, `${form}<button form="op.deviceConfirmForm">Confirm</button>`),
      successSource: (ctx) => page(ctx, "The device is signed in."),
    },
  },
});
provider.proxy = "ISSUER" in process.env;
provider.use(async (ctx, next) => {
  await next();
  if (ctx.body?.device_code) ctx.body.interval = 1; // the default is five seconds
});
provider.on("grant.success", (ctx) => { if (ctx.oidc.params.refresh_token) counters.refreshed++; });
provider.on("grant.error", (ctx) => { if (ctx.oidc.params?.refresh_token) counters.rejected++; });
provider.on("grant.revoked", (ctx) => { if (ctx.oidc.route === "revocation") counters.revoked++; });

// Asks who the user is, unless the browser has a session, and consents to everything.
async function interact(request, response, url) {
  const { params, session } = await provider.interactionDetails(request, response);
  const accountId = url.searchParams.get("user") ?? session?.accountId;
  if (url.searchParams.has("deny")) return provider.interactionFinished(request, response, { error: "access_denied" });
  if (!accountId) {
    response.setHeader("Content-Type", "text/html");
    return response.end(`<a href="?user=ann">ann</a> <a href="?user=bob">bob</a> <a href="?user=cat">cat</a> <a href="?deny">Cancel</a>`);
  }
  const grant = new provider.Grant({ accountId, clientId: params.client_id });
  grant.addOIDCScope(params.scope);
  return provider.interactionFinished(request, response, { login: { accountId }, consent: { grantId: await grant.save() } });
}

const serve = provider.callback();
createServer((request, response) => {
  const url = new URL(request.url, provider.issuer);
  if (url.pathname === "/test") {
    mode = url.searchParams.get("mode") ?? mode;
    response.end(JSON.stringify(counters));
  } else if (mode === "down") {
    response.writeHead(503).end();
  } else if (url.pathname.startsWith("/interaction/")) {
    interact(request, response, url).catch((e) => response.writeHead(500).end(String(e)));
  } else {
    serve(request, response);
  }
}).listen(port, "127.0.0.1");

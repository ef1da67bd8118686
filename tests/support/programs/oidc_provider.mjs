// Runs npm's oidc-provider over HTTPS for oidc_provider.py. The only argument is the path of a JSON settings file.
import { generateKeyPairSync, randomUUID } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { createServer } from 'node:https';
import { createRequire } from 'node:module';
import { text } from 'node:stream/consumers';

const packages = createRequire(new URL('../../interop/', import.meta.url));
const { default: Provider } = await import(packages.resolve('oidc-provider'));
const settings = JSON.parse(readFileSync(process.argv[2]));
const people = () => JSON.parse(readFileSync(settings.people));

const provider = new Provider(settings.issuer, {
  clients: [{ ...settings.client, grant_types: ['authorization_code', 'refresh_token'] }],
  claims: { openid: ['sub'], profile: ['preferred_username'], email: ['email'], groups: ['groups'] },
  cookies: { keys: [randomUUID()] },
  jwks: { keys: [generateKeyPairSync('rsa', { modulusLength: 2048 }).privateKey.export({ format: 'jwk' })] },
  rotateRefreshToken: true,
  pkce: { required: () => true },
  // The built-in pages load a font from the internet.
  features: { devInteractions: { enabled: false } },
  renderError: (context, error) => { context.body = error; },
  findAccount: (context, sub) => (people()[sub] ? { accountId: sub, claims: () => ({ sub, ...people()[sub] }) } : undefined),
});

const FORM = `<!doctype html><title>Example ID</title><form method="post">
  <input name="login"><input name="password" type="password"><button type="submit">Continue</button></form>`;

async function signIn(request, response) {
  const { params, session } = await provider.interactionDetails(request, response);
  const form = new URLSearchParams(await text(request));
  const accountId = session?.accountId ?? form.get('login');  // A session means that this is the request for consent.
  if (!people()[accountId] || (!session && form.get('password') !== settings.password)) {
    response.writeHead(200, { 'Content-Type': 'text/html' }).end(FORM);
    return;
  }
  const grant = new provider.Grant({ accountId, clientId: params.client_id });
  grant.addOIDCScope(params.scope);
  await provider.interactionFinished(request, response, { login: { accountId }, consent: { grantId: await grant.save() } });
}

const protocol = provider.callback();
createServer({ key: settings.pem, cert: settings.pem }, (request, response) => {
  if (!request.url.startsWith('/interaction/')) return protocol(request, response);
  return signIn(request, response).catch((error) => response.writeHead(400).end(String(error)));
}).listen(settings.port, '127.0.0.1');

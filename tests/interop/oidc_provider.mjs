// Serves oidc-provider on loopback, and prints its URL. The first line of input is the list of redirect URIs.
import { once } from "node:events";
import { createServer } from "node:http";
import { createInterface } from "node:readline";
import Provider from "oidc-provider";

const server = createServer().listen(0, "127.0.0.1");
await once(server, "listening");
const url = `http://127.0.0.1:${server.address().port}`;
const early = (request, response) => response.writeHead(503).end();
server.on("request", early);
console.log(url);
const [line] = await once(createInterface(process.stdin), "line");
const provider = new Provider(url, {
  clients: [{
    client_id: "troupe", token_endpoint_auth_method: "none", redirect_uris: JSON.parse(line),
    grant_types: ["authorization_code", "refresh_token", "urn:ietf:params:oauth:grant-type:device_code"],
  }],
  clientBasedCORS: () => true,
  features: {
    deviceFlow: { enabled: true },
    resourceIndicators: { getResourceServerInfo: () => ({ scope: "api", accessTokenFormat: "jwt" }) },
  },
});
// Its pages would load a font from the internet.
provider.use((context, next) => {
  context.set("Content-Security-Policy", "style-src 'unsafe-inline'");
  return next();
});
server.off("request", early).on("request", provider.callback());

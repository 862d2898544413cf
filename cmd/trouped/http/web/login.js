// Logging in at an OpenID provider: the authorization code flow with PKCE (RFC 7636), as a public client.

const KEY = "troupe-login";
const REDIRECT = `${location.origin}/console.html`;

const base64url = (bytes) =>
	btoa(String.fromCharCode(...new Uint8Array(bytes))).replaceAll("+", "-").replaceAll("/", "_").replaceAll("=", "");
const random = () => base64url(crypto.getRandomValues(new Uint8Array(32)));

// Leaves the page for the provider. `login` is one of the session's `logins`.
export async function beginLogin(login) {
	if (!login.authorizeUrl || !crypto.subtle) {
		throw new Error(crypto.subtle ? "The node has not reached the provider yet." : "Logging in needs https.");
	}
	const [state, verifier] = [random(), random()];
	const url = new URL(login.authorizeUrl);
	const parameters = {
		...Object.fromEntries(new URLSearchParams(login.parameters)),
		response_type: "code", client_id: login.client, scope: login.scope, redirect_uri: REDIRECT, state,
		code_challenge_method: "S256",
		code_challenge: base64url(await crypto.subtle.digest("SHA-256", new TextEncoder().encode(verifier))),
	};
	Object.entries(parameters).forEach(([name, value]) => url.searchParams.set(name, value));
	sessionStorage.setItem(KEY, JSON.stringify({login, state, verifier, page: location.href}));
	location.assign(url);
}

// Returns the JWT if the provider has just sent the browser back from a login that this tab began, and otherwise null.
export async function finishLogin() {
	const query = new URLSearchParams(location.search);
	const begun = query.has("state") && JSON.parse(sessionStorage.getItem(KEY));
	if (!begun || begun.state !== query.get("state")) {
		return null;
	}
	const {login, verifier, page} = begun;
	sessionStorage.removeItem(KEY);
	history.replaceState(null, "", page);
	// The code of one provider must not be sent to another (RFC 9207).
	if ((query.get("iss") ?? login.issuer) !== login.issuer) {
		throw new Error("The response comes from another provider.");
	}
	const body = new URLSearchParams({
		...Object.fromEntries(new URLSearchParams(login.parameters)),
		grant_type: "authorization_code", code: query.get("code"), client_id: login.client, redirect_uri: REDIRECT,
		code_verifier: verifier,
	});
	const answer = query.has("error") ? Object.fromEntries(query) : await fetch(login.tokenUrl, {method: "POST", body})
		.then((response) => response.json())
		.catch(() => ({error: `it does not respond, or does not allow the origin ${location.origin}`}));
	if (answer[login.field]?.split(".").length !== 3) {
		const why = answer.error_description ?? answer.error ?? `its ${login.field} is not a JWT`;
		throw new Error(`The login at the provider has failed: ${why}`);
	}
	return answer[login.field];
}

// Requests to the console's backend, and its latest replies.

/** `about` is fixed for the session; `state` is replaced once a second. */
export const known = { about: null, state: null }

/** The readable name of a reply to `TYPE`. */
export const typeName = type => known.about?.types.find(one => one.name === type)?.label ?? type

/** Sends a GET, or a POST if there is a body. Throws an error whose message can be shown to the user. */
export async function request(path, parameters = {}, body = undefined) {
  const options = { headers: { 'X-Console': '1' }, method: body === undefined ? 'GET' : 'POST', body }
  let response
  try {
    response = await fetch(`api/${path}?${new URLSearchParams(parameters)}`, options)
  } catch {
    throw new Error('The console process is unreachable. The data shown is out of date.')
  }
  if (response.status === 403) {
    if (known.about?.entrance) location.assign(known.about.entrance)
    throw new Error(known.about?.entrance ? 'The session has ended. Log in again.' : 'The console was restarted. Open the URL that it printed in its terminal.')
  }
  if (response.headers.get('Content-Type') === 'application/octet-stream') return response.blob()
  const reply = await response.json().catch(() => { throw new Error(`The request failed with HTTP status ${response.status}.`) })
  if (!response.ok) throw new Error(reply.error)
  return reply
}

/** Polls the state now rather than at the next tick. */
export function refresh() {
  dispatchEvent(new Event('refresh'))
}

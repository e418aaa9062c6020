/**
 * The editor in the browser. Nothing here knows of MurmurDB but the buttons for the nodes.
 */
import { HocuspocusProvider } from '@hocuspocus/provider'
import { keymap } from '@codemirror/view'
import { EditorView, minimalSetup } from 'codemirror'
import { yCollab, yUndoManagerKeymap } from 'y-codemirror.next'

const USERS = [
  { name: 'Starling', color: '#7c3aed' },
  { name: 'Robin', color: '#c2410c' },
  { name: 'Jay', color: '#0369a1' },
  { name: 'Finch', color: '#15803d' },
  { name: 'Swift', color: '#be185d' },
]
const NODES_POLL_MS = 500

const provider = new HocuspocusProvider({ url: `ws://${location.host}`, name: 'notes' })
const user = USERS[provider.document.clientID % USERS.length]
provider.setAwarenessField('user', { ...user, colorLight: `${user.color}33` })

new EditorView({
  parent: document.querySelector('#editor'),
  extensions: [
    // First, so that undo takes back only this user's changes.
    keymap.of(yUndoManagerKeymap),
    minimalSetup,
    EditorView.lineWrapping,
    EditorView.contentAttributes.of({ 'aria-label': 'The shared text' }),
    yCollab(provider.document.getText('text'), provider.awareness),
  ],
}).focus()

const status = document.querySelector('#status')

function showStatus() {
  const { isSynced, unsyncedChanges } = provider
  status.textContent = !isSynced ? 'Connecting …' : unsyncedChanges > 0 ? `Not stored yet: ${unsyncedChanges}` : 'All stored'
  status.className = isSynced && unsyncedChanges === 0 ? 'good' : 'waiting'
}

for (const event of ['status', 'synced', 'unsyncedChanges']) provider.on(event, showStatus)

function buttonOf(id) {
  const known = document.getElementById(id)
  if (known !== null) return known
  const button = Object.assign(document.createElement('button'), { id })
  button.addEventListener('click', async () => {
    button.disabled = true
    await fetch(`/nodes/${id}/${button.value}`, { method: 'POST' }).catch(() => {})
    await showNodes()
    button.disabled = false
  })
  return document.querySelector('#nodes').appendChild(button)
}

async function showNodes() {
  const nodes = await fetch('/nodes').then((response) => response.json(), () => [])
  for (const { id, state } of nodes) {
    const isUp = state === 'running'
    Object.assign(buttonOf(id), {
      value: isUp ? 'kill' : 'start',
      textContent: isUp ? `Kill ${id}` : `Start ${id}`,
      className: isUp ? 'good' : 'down',
    })
  }
}

showNodes()
setInterval(showNodes, NODES_POLL_MS)

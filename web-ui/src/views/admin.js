// The broker's settings, ACLs and SCRAM users.

import { html } from '../html.js';
import { count, number } from '../format.js';
import { useLive } from '../live.js';
import { card, pager, search, settingValue, table, wrappable } from '../components.js';
/** @import { ViewProps } from '../components.js' */

/** @param {ViewProps} props */
export function Settings({ parameters: { q, skip } }) {
  const { data, notice } = useLive('settings', { q, skip });
  if (!data) return notice;
  const items = data.settings.rows.map(({ name, value, is_hidden, source, doc }) => {
    const shown = is_hidden && source !== 'default' ? html`<i class="muted">hidden</i>` : settingValue(name, value);
    const description = doc?.split('`').map((part, index) => (index % 2 ? html`<code>${part}</code>` : part));
    return html`<div key=${name}>
      <dt>${wrappable(name)}</dt>
      <dd>${shown} <small class="tag">${source}</small></dd>
      <dd class="description"><small>${description}</small></dd>
    </div>`;
  });
  const list = items.length
    ? html`<dl class="settings">${items}</dl>`
    : html`<p class="placeholder">No matching settings.</p>`;
  return [notice, card(count(data.settings.total, 'setting'), [list, pager(data.settings)], search('Search settings'))];
}

/** @param {ViewProps} props */
export function Acls({ parameters: { q, skip } }) {
  const { data, notice } = useLive('acls', { q, skip });
  if (!data) return notice;
  const rows = table(
    data.acls.rows,
    [
      {
        title: 'Principal',
        cell: ({ principal, host }) =>
          html`${wrappable(principal)}<small class="line">from ${host === '*' ? 'any host' : host}</small>`,
      },
      {
        title: 'Permission',
        kind: 'words',
        cell: ({ permission, operation }) =>
          html`<span class="state ${permission === 'Allow' ? 'good' : 'bad'}">${permission}</span> ${operation}`,
      },
      {
        title: 'Resource',
        cell: (acl) =>
          html`${acl.resource_name}<small class="line words"
              >${acl.resource_type}, ${acl.pattern_type.toLowerCase()}</small
            >`,
      },
    ],
    { label: 'ACLs', empty: q ? 'No matching ACLs.' : html`No ACLs. See <code>streamkeeper acls --help</code>.` },
  );
  return [
    notice,
    !data.has_authorizer &&
      html`<p class="notice neutral">
        ACLs are not enforced. To enforce them, set <code>authorizer.class.name=StandardAuthorizer</code>. Also name an
        administrator in <code>super.users</code>, or all clients are denied. The web UI then needs
        <code>http.token</code>.
      </p>`,
    card(count(data.acls.total, 'ACL'), [rows, pager(data.acls)], search('Search by principal or resource')),
  ];
}

/** @param {ViewProps} props */
export function Users({ parameters: { q, skip } }) {
  const { data, notice } = useLive('users', { q, skip });
  if (!data) return notice;
  const rows = table(
    data.users.rows,
    [
      { title: 'User', cell: (user) => user.name },
      {
        title: 'Mechanisms',
        kind: 'tight',
        cell: (user) =>
          user.mechanisms.map(
            ({ name, iterations }) => html`<div>${name} <small>${number(iterations)} iterations</small></div>`,
          ),
      },
    ],
    {
      label: 'Users',
      empty: q ? 'No matching users.' : html`No SCRAM users. See <code>streamkeeper users --help</code>.`,
    },
  );
  return [notice, card(count(data.users.total, 'SCRAM user'), [rows, pager(data.users)], search('Search users'))];
}

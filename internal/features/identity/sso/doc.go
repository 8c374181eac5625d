// Package sso logs people in with OpenID Connect: the authorization code flow with PKCE.
//
// No node keeps the state of a login; package people records the ended ones. The browser carries a pending login and, afterwards, a session that is signed with a key derived from
// the cluster secret, so any node can continue. The provider's tokens are discarded, because they often expire within minutes.
// The provider is contacted only during logins: its outage affects neither the start of a node nor existing sessions.
package sso

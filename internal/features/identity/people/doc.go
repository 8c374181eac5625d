// Package people has the cluster's settings about the users of an identity provider: the teams that give them access, and
// the times at which their logins were ended.
//
// Both are kinds of settings, so they need no restart and are part of backups. Every node keeps them in memory and applies them
// to each request, also for logins that began earlier. A [Directory] is safe for concurrent use and owns no goroutine.
package people

// Package settingscmd implements sluice apply and sluice settings, and the verbs that the commands of all kinds of settings share.
//
// It reads and writes the YAML files, and resolves references to secrets. The cluster describes the kinds and validates them.
package settingscmd

// Package securitycmd implements the commands for authentication, authorization and auditing: token,
// policy, cert, ca and audit.
package securitycmd

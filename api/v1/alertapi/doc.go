// Package alertapi defines the JSON documents of alerts, receivers and silences. The HTTP API and notifications share
// them. Package api/v1 exports them under the same names, so this package must not import server code.
package alertapi

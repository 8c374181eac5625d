// Package hook implements the HTTP headers that all webhooks share.
package hook

// Package rbac declares the roles and scopes of the HTTP API, and the explanation of an MQTT policy decision.
package rbac

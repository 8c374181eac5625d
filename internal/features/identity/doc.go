// Package identity manages the credentials of people, programs, devices and nodes, and closes or opens a cluster. Its
// subpackages check those credentials when a client connects.
package identity

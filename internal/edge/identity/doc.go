// Package identity holds an edge agent's certificate and the address of its cluster. It enrolls with a claim code, and
// renews the certificate. Private keys never leave the gateway.
package identity

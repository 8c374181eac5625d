// Package reply defines the response bodies of the HTTP write routes. It is separate from package httpingest so that the
// API client can use the types without the parsers.
package reply

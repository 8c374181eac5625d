// Package prefetch brings memory into the cache before it is needed. Go has no
// way to say that.
package prefetch

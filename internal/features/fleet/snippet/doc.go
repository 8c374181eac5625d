// Package snippet writes the examples with which a new device publishes its first reading.
//
// Each example is input for a POSIX shell. None contains a secret, which it takes from the environment, and every value is quoted.
package snippet

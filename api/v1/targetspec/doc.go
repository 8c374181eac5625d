// Package targetspec declares the set of devices that a command, a job or a rollout addresses.
package targetspec

// Package servercmd implements the commands that run and configure nodes: dev, smoke-test, node,
// config, probe and kubernetes.
package servercmd

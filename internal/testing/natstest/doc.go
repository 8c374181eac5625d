// Package natstest runs a real nats-server with JetStream for tests. It uses the one in PATH, or else the one that
// deploy/tools.sh installs.
package natstest

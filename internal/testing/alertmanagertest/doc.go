// Package alertmanagertest runs a real Prometheus Alertmanager on loopback for tests.
package alertmanagertest

// Package alertmanagertest runs a real Prometheus Alertmanager on loopback for tests. It forwards no alerts.
package alertmanagertest

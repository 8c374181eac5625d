// Package dashtest finds the queries of Grafana dashboards and fills in their variables and macros as Grafana does, so that tests can
// run them. It knows only those that the dashboards of deploy/grafana use; any other keeps its $.
package dashtest

// Package dashboardcmd implements "sluice dashboard", which builds and shares the dashboards of the console.
package dashboardcmd

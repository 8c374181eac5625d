// Package alertcmd implements "sluice alert".
package alertcmd

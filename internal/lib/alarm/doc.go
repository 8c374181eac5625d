// Package alarm describes the problems of a cluster that need an operator's attention.
package alarm

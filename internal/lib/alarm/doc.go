// Package alarm describes the problems of a cluster that need an operator's attention.
//
// A producer chooses a code, a subject and a text. The catalog adds the severity and the runbook. Several nodes may report
// one problem; [Merge] makes code and subject unique.
package alarm

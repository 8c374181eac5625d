// Package auditlog declares the selections and positions with which the audit log is read.
package auditlog

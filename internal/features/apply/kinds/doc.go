// Package kinds has the table of the kinds of settings (table.go), the review of a change, and the routes of sluice apply.
// Package apply runs the transaction.
package kinds

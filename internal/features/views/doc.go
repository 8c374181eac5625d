// Package views defines the setting of kind view: an SQL view with a row for each device and time, and a column for each of
// some sensors and attributes. docs/guides/sql.md describes it.
//
// The package validates and drafts the document, which is the JSON form of [View]. Package settings stores it, and the leader of
// the meta group passes it to the database, which builds the view. It owns no resources.
package views

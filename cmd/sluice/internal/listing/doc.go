// Package listing streams lists of any length as a table, CSV or JSON.
package listing

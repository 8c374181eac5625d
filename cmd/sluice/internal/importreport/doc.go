// Package importreport prints the progress and the rejected lines of an import or archive restore.
package importreport

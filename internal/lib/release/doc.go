// Package release has the version number of the source tree.
package release

// Version is read by the Makefile. internal/testing/doccheck checks that the chart, the Python client and the changelog agree.
const Version = "1.4.0"

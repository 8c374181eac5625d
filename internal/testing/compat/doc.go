// Package compat has tests only: programs that import the packages of a release must still compile.
// testdata/packages.txt lists the released import paths. A release adds its new ones, and none is ever removed.
package compat

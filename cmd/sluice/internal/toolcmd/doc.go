// Package toolcmd implements the commands bench and version.
package toolcmd

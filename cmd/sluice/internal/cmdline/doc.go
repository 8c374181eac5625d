// Package cmdline adds to kong what all commands share: argument checks, suggestions, the help pages
// and shell completion. It works from kong's model and knows no particular command.
//
// It reads these struct tags:
//
//	section:"Title"  on a top-level command: starts a section of the help page
//	role:"viewer"    on a command: the API role that it requires
//	verbatim:""      on an argument: "false" is a valid value even after a boolean flag
package cmdline

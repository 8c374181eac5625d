// Command sluice runs a node, a local development cluster, and the client and offline tools.
//
// A command is a struct whose fields are its flags, filled by kong, with a Run method. Each section
// of the help page has a package internal/*cmd; internal/root lists the top-level commands. The tests
// in this directory exercise the whole command line, and unit tests are next to their code.
package main

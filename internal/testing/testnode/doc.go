// Package testnode runs one whole node in the process of a test, in real time, with its log and its files in memory. Tests of
// the HTTP API, the client, the console and the commands use it. Unlike a node of package testcluster, it lets a test lower
// the limits of the server, store readings with any times, and inject faults behind the routes.
package testnode

// Package devicecmd implements the commands of the device registry: device, group, template, claim and
// aws.
package devicecmd

// Package hawkbit offers the jobs of rollouts to clients of Eclipse hawkBit's Direct Device Integration API: SWUpdate,
// rauc-hawkbit-updater, Zephyr.
//
// A controller is a device, an action one execution of a job that installs firmware, and its attributes (configData) are
// the metadata of a message. So "closed, success" is a claim, as SUCCEEDED is over MQTT, and the update counts when the
// attributes have the new version. Other jobs are not shown, and do not hold these up.
//
// A client reports the outcome of an update after its restart, to whichever action it is offered then. So it is offered no
// other one before it has closed its own, or acknowledged that it is canceled: package actions remembers which that is.
//
// A [Service] keeps only a count of recent attribute reports, and may be used from any goroutine.
package hawkbit

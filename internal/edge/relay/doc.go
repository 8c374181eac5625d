// Package relay brings commands, shadows and jobs from the cluster to the clients of the local broker. It mirrors their
// subscriptions on the uplink. Requests travel the other way through the agent's queue.
//
// The cluster remains the only store of commands. The relay acknowledges one after a local client has. If that client
// leaves first, the relay discards the command and ends the device's subscriptions, so that the cluster applies its own
// rules for redelivery, deadlines and cancellation to the next subscription.
//
// All methods are safe for concurrent use. Only Serve and Ready block.
package relay

// Package api tests the routes of all features on one whole node. See package testnode.
package api

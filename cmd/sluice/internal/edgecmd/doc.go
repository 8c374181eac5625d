// Package edgecmd implements "sluice gateway", which manages the gateways that run edge agents. The API calls them sites.
package edgecmd

// Package endpoint defines the setting that names the cluster's public address, usually that of a load balancer.
//
// Every node adds the host to the certificate that it issues itself, and gateways are enrolled with it. The package only
// parses and validates the document; package settings stores it.
package endpoint

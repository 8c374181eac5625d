// Package devicetag handles series that have none of the tags that name a device, in InfluxDB line protocol and Prometheus
// remote write. Such series are stored under one fallback device.
//
// A Survey finds the tag that most likely names the device. A Tracker holds the cluster's additional device tags, and the
// surveys of one node. Surveys are bounded and kept in memory only; they never affect stored data.
package devicetag

// Package series turns a series of a system that names it by labels (the tags of InfluxDB, the
// labels of Prometheus) into a device and a sensor of it.
//
// A Rule says which label is the device. Everything else that tells two series apart is in the
// name of the sensor, so that two of them never become one:
//
//	cpu,host=web1,cpu=cpu0 usage_idle=98  ->  device web1, sensor cpu.usage_idle{cpu=cpu0}
//	node_load1{instance="web1:9100",job="node"}  ->  device web1:9100, sensor node_load1{job=node}
//
// Labels are sorted. A field named value is left out of the name. Names that hold a character
// which would make that ambiguous, or which no name may have, get it as ~ and two hexadecimal
// digits; names that are too long are cut and end in a hash of the whole. The message then also
// carries the full name.
//
// It owns nothing, and a Namer serves one goroutine at a time.
package series

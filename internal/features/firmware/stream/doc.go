// Package stream gives devices firmware in blocks over MQTT, as AWS IoT Core's "MQTT-based file delivery" does, in JSON
// and in CBOR:
//
//	$aws/things/{thing}/streams/{stream}/describe/json   answered on .../description/json
//	$aws/things/{thing}/streams/{stream}/get/json        answered on .../data/json, a message for each block
//	                                                     or on .../rejected/json
//
// A stream is one artefact: its version is 1, its file has the id 0. The package keeps nothing between two requests, so a
// download goes on at any node. Answers go with QoS 0 to the connection that has asked; a device asks again for what it lacks.
package stream

// Package pipeline compares the path from MQTT into TimescaleDB with that of Mosquitto and Telegraf: make bench-pipeline.
//
// One pipeline runs at a time, with a new database server and the same fleet. The benchmark reports the server's CPU time, WAL and
// disk per message, before and after compression, and the time of two queries. It then kills the broker and the writer under load, and
// counts the acknowledged messages that are missing or stored twice. It fails if Sluice has any.
package pipeline

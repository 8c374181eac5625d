// Package userfile reads the users of another MQTT broker: a Mosquitto password file, or EMQX's users as CSV, JSON or backup.
//
// A reader reports every record that it cannot translate, and never quotes a password or a hash.
package userfile

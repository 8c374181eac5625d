// Package yamljson converts between the JSON of the API and the YAML that people edit, so that files of settings and the
// console read and write the same text. Only JSON's own numbers are numbers, and errors name the line.
//
// It stays on version 3 of the YAML library, because version 4 reads some existing files differently, such as [urn:] and [-].
// Mappings and other stored documents stay with goccy/go-yaml, because version 3 refuses some of them, such as [x?y] and "x\/y".
package yamljson

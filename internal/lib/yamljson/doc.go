// Package yamljson converts between the JSON of the API and the YAML that people edit, so that files of settings and the
// console read and write the same text. Only JSON's own numbers are numbers, and errors name the line.
package yamljson

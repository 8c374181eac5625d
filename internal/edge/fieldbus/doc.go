// Package fieldbus has the parts that the Modbus and OPC UA clients share: the batch that carries readings to the
// agent's queue, the list of current problems, and the validation of common settings.
package fieldbus

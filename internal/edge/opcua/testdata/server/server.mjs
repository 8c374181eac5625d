// A node-opcua server: server.mjs PKI-DIRECTORY [NAMESPACE...]. It prints its address and its certificate's fingerprint,
// and then runs the commands on standard input. The namespaces are registered before urn:plant.
import {X509Certificate} from 'node:crypto';
import {readFileSync} from 'node:fs';
import {createInterface} from 'node:readline';
import {setTimeout} from 'node:timers/promises';
import * as opcua from 'node-opcua';

const {OPCUAServer, OPCUACertificateManager, SecurityPolicy, StatusCodes, VariantArrayType} = opcua;
const [pki, ...otherNamespaces] = process.argv.slice(2);
const firstSourceTime = Number(process.env.FIRST_SOURCE_TIME_MS ?? 1_700_000_000_123);
console.log = console.error;

const server = new OPCUAServer({
	host: '127.0.0.1',
	port: 0,
	hostname: 'plc.invalid',
	securityPolicies: ['None', 'Basic256', 'Basic256Sha256', 'Aes128_Sha256_RsaOaep', 'Aes256_Sha256_RsaPss'].map((name) => SecurityPolicy[name]),
	serverCertificateManager: new OPCUACertificateManager({rootFolder: `${pki}/server`, automaticallyAcceptUnknownCertificate: false}),
	userCertificateManager: new OPCUACertificateManager({rootFolder: `${pki}/users`}),
	userManager: {isValidUser: (name, password) => name === 'operator' && password === 'pässword'},
	serverCapabilities: {minSupportedSampleRate: 50, operationLimits: {maxMonitoredItemsPerCall: 40}},
});
await server.initialize();
const space = server.engine.addressSpace;
otherNamespaces.forEach((uri) => space.registerNamespace(uri));
const plant = space.registerNamespace('urn:plant');

function set(name, variant, second = 0, status = 'Good') {
	const nodeId = `s=${name}`;
	const dataType = {Boolean: 'Boolean', ExtensionObject: 'Range'}[variant.dataType] ?? 'BaseDataType';
	const node = plant.findNode(nodeId) ?? plant.addVariable({nodeId, browseName: name, dataType, valueRank: variant.arrayType ? -2 : -1});
	node.setValueFromSource(variant, StatusCodes[status], new Date(firstSourceTime + 1000 * second));
}

for (const [dataType, value] of Object.entries({
	Double: 21.5, Float: 21.52, Int16: -7, UInt64: [1, 2], Boolean: true, String: '0012', LocalizedText: {text: 'Läuft'},
	DateTime: new Date(1e12), ByteString: Buffer.from('x'), ExtensionObject: new opcua.Range({low: 0, high: 1}),
})) {
	set(dataType, {dataType, value, arrayType: VariantArrayType.Scalar});
}
set('Array', {dataType: 'Double', arrayType: VariantArrayType.Array, value: [1.5, NaN]});
set('Matrix', {dataType: 'Byte', arrayType: VariantArrayType.Matrix, dimensions: [2, 2], value: [1, 2, 3, 4]});
set('Waveform', {dataType: 'Double', arrayType: VariantArrayType.Array, value: new Float64Array(10_000)});
set('Spectrum', {dataType: 'Byte', arrayType: VariantArrayType.Array, value: new Uint8Array(70_000)});
set('Image', {dataType: 'ByteString', value: Buffer.alloc(3 << 20)});

const press = plant.addFolder(space.rootFolder.objects, {browseName: 'Press 1'});
plant.addAnalogDataItem({
	componentOf: press, nodeId: 's=Speed', browseName: 'Speed', dataType: 'Int16', value: {dataType: 'Int16', value: 3},
	engineeringUnits: opcua.standardUnits.degree_celsius, engineeringUnitsRange: {low: -100, high: 100},
});
plant.addVariable({componentOf: press, browseName: 'Locked', dataType: 'Boolean', accessLevel: 'CurrentRead', value: {dataType: 'Boolean', value: false}});
plant.addVariable({nodeId: 's=Unset', browseName: 'Unset', dataType: 'Float'});
plant.addVariable({nodeId: 's=Delay', browseName: 'Delay', dataType: 'Duration'});
plant.findNode('s=Image').addReference({referenceType: 'Organizes', isForward: false, nodeId: press.nodeId});

const commands = {
	table: (rank, second) => set('Table', {dataType: 'Double', arrayType: VariantArrayType.Matrix, dimensions: Array(Number(rank)).fill(1), value: [1]}, second),
	async set(name, value, second, status) {
		set(name, value === 'null' ? {dataType: 'Null'} : {dataType: 'Double', value: Number(value)}, second, status);
		await setTimeout(60); // the sampling timer of 50 ms fires first
		await setTimeout(60);
	},
	delete: (name) => space.deleteNode(plant.findNode(`s=${name}`)),
	trust: (path) => server.serverCertificateManager.trustCertificate(readFileSync(path)),
	sessions: () => server.currentSessionCount,
};

await server.start();
process.stdout.write(`ok 127.0.0.1:${server.endpoints[0].port} ${new X509Certificate(server.getCertificate()).fingerprint256}\n`);
for await (const line of createInterface({input: process.stdin})) {
	const [command, ...args] = line.split(' ');
	process.stdout.write(`ok ${await commands[command](...args)}\n`);
}
process.exit(0);

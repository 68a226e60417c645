// Readable names for the Envoy resources that are generated from documents.

/** "gateway/NAMESPACE/SERVICE/PORT/PROTOCOL", followed by a Gateway's name if that has a client certificate. */
const generatedCluster = /\bgateway\/([\w.-]+)\/([\w.-]+)\/(\d+)\/[\w/.-]*\w/g;

/** "gateway/backend/NAMESPACE/NAME/PROTOCOL". A Backend's name is never a number, as a Service's port is. */
const backendCluster = /\bgateway\/backend\/([\w.-]+)\/(?!\d+\/)([\w.-]+)\/[\w/.-]*\w/g;

const generatedListener = /\bgateway\/(tcp|udp)-(\d+)$/;

/** Shows generated clusters as the hostname of their site, or as "SERVICE:PORT". Other text stays unchanged. */
export function backendName(text: string): string {
  return text.replace(backendCluster, (_, namespace: string, name: string) => (namespace === "default" ? "" : namespace + "/") + name).replace(generatedCluster, (_, namespace: string, service: string, port: string) => (
    (namespace === "default" ? "" : namespace + "/") + (service.includes(".") && port === "80" ? service : `${service}:${port}`)));
}

export function listenerName(name: string): string {
  return name.replace(generatedListener, (_, transport: string, port: string) => `${transport === "udp" ? "UDP port" : "Port"} ${port}`);
}

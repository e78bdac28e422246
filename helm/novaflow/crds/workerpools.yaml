apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: { name: workerpools.novaflow.dev }
spec:
  group: novaflow.dev
  scope: Namespaced
  names: { kind: WorkerPool, plural: workerpools, singular: workerpool }
  versions:
    - name: v1
      served: true
      storage: true
      subresources:
        status: {}
        scale: { specReplicasPath: .spec.replicas, statusReplicasPath: .status.replicas, labelSelectorPath: .status.selector }
      additionalPrinterColumns:
        - { name: Wanted, type: integer, jsonPath: .status.wanted }
        - { name: Workers, type: integer, jsonPath: .status.workers }
        - { name: Problem, type: string, jsonPath: .status.problem }
      schema:
        openAPIV3Schema:
          description: A pool of NovaFlow workers. Nodes of workflows select it by its name.
          type: object
          properties:
            metadata: { type: object, properties: { name: { type: string, pattern: "^[a-z][a-z0-9-]*$", maxLength: 20 } } }
            spec:
              type: object
              default: {}
              properties:
                release: { type: string, default: nova, description: Name of the Helm release. }
                template: { type: string, default: default, description: The entry of `workers` in the chart whose pods are copied. }
                replicas: { type: integer, default: 1, minimum: 0, maximum: 4096, description: With `autoscale` only the first size. }
                autoscale:
                  type: object
                  required: [max]
                  x-kubernetes-validations: [{ rule: self.min <= self.max, message: min must not be above max }]
                  properties:
                    min: { type: integer, default: 0, minimum: 0 }
                    max: { type: integer, minimum: 1, maximum: 4096 }
                    backlogSeconds: { type: integer, default: 10, minimum: 1, maximum: 86400, description: Grow when a task has waited so long. }
                    cooldownSeconds: { type: integer, default: 300, minimum: 1, maximum: 86400, description: Shrink when workers were unnecessary so long. }
                slots: { type: integer, minimum: 1, maximum: 100000, description: Tasks that each worker runs at once. }
                resources: { type: object, x-kubernetes-preserve-unknown-fields: true }
                nodeSelector: { type: object, additionalProperties: { type: string } }
                tolerations: { type: array, items: { type: object, x-kubernetes-preserve-unknown-fields: true } }
            status:
              type: object
              properties:
                wanted: { type: integer, description: The size that the cluster wants. }
                replicas: { type: integer, description: Pods. }
                workers: { type: integer, description: Workers that take tasks. }
                problem: { type: string }
                selector: { type: string }
                observedGeneration: { type: integer }

<!-- LocalTieredStorage, the plugin with which Kafka's own tests use a directory as the remote store. -->
<project>
  <modelVersion>4.0.0</modelVersion><groupId>kafkasim</groupId><artifactId>store</artifactId><version>1</version>
  <dependencies>
    <dependency>
      <groupId>org.apache.kafka</groupId><artifactId>kafka-storage</artifactId><version>4.4.0</version><classifier>test-fixtures</classifier>
      <exclusions><exclusion><groupId>*</groupId><artifactId>*</artifactId></exclusion></exclusions>
    </dependency>
  </dependencies>
</project>

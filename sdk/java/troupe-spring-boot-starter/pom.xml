<?xml version="1.0" encoding="UTF-8"?>
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <parent>
    <groupId>io.troupe</groupId>
    <artifactId>troupe-parent</artifactId>
    <version>0.23.0</version>
  </parent>
  <artifactId>troupe-spring-boot-starter</artifactId>
  <description>Runs a client and a worker in a Spring Boot application.</description>

  <dependencies>
    <dependency>
      <groupId>io.troupe</groupId>
      <artifactId>troupe</artifactId>
      <version>${project.version}</version>
    </dependency>
    <dependency>
      <groupId>org.springframework.boot</groupId>
      <artifactId>spring-boot-starter</artifactId>
      <version>3.5.7</version>
    </dependency>
    <dependency>
      <groupId>org.springframework</groupId>
      <artifactId>spring-tx</artifactId>
      <version>6.2.12</version>
    </dependency>
  </dependencies>

  <properties>
    <maven.compiler.parameters>true</maven.compiler.parameters>
  </properties>
</project>
